#!/bin/sh
# A stdio server with the one tool `pid`. It starts at once, and understands requests only in the
# form in which the gateway writes them.
set -eu

reply() { printf '{"jsonrpc":"2.0","id":%s,"%s":%s}\n' "$id" "$1" "$2"; }

while read -r line; do
  id=${line#*\"id\":}
  if [ "$id" = "$line" ]; then continue; fi
  id=${id%%,*}
  case $line in
    *'"method":"initialize"'*)
      version=${line#*\"protocolVersion\":*\"}
      rest='"serverInfo":{"name":"quick","version":"1"},"capabilities":{"tools":{}}'
      reply result "{\"protocolVersion\":\"${version%%\"*}\",$rest}"
      ;;
    *'"method":"tools/list"'*)
      reply result '{"tools":[{"name":"pid","inputSchema":{"type":"object"}}]}'
      ;;
    *'"method":"tools/call"'*) reply result '{"content":[{"type":"text","text":"'$$'"}]}' ;;
    *'"method":"ping"'*) reply result '{}' ;;
    *) reply error '{"code":-32601,"message":"unknown"}' ;;
  esac
done
