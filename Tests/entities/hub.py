"""hub.py PROGRAM: three nodes of the device hub, of which one is killed."""

import os
import socket
import sys

from rig import PATIENCE_S, Child, require, until


class Hub:
    def __init__(self, *words: str):
        self.node = Child(["stdbuf", "-oL", os.path.abspath(sys.argv[1]), *words])
        until(lambda: self.node.lines, "the addresses")
        _, self.seed, _, clients = self.node.lines[0]
        address = ("127.0.0.1", int(clients.split(":")[1]))
        self.client = socket.create_connection(address, PATIENCE_S)
        self.input = self.client.makefile()

    def ask(self, line: str) -> str:
        self.client.sendall(f"{line}\n".encode())
        return self.input.readline().strip()


def main() -> None:
    a = Hub("a")
    b, c = Hub("b", a.seed), Hub("c", a.seed)
    require(a.ask("send d7 blink") == "offline", "an unknown device isn't offline")
    for sender in a, b:
        require(c.ask("hello d7") == "1", "the device isn't counted")
        require(sender.ask("send d7 blink") == "accepted", "a command isn't accepted")
        require(c.input.readline() == "do blink\n", "a command doesn't arrive")
    c.node.kill()
    until(lambda: b.ask("count") == "0", "the device's alarm")
    until(lambda: ["0", "online"] in a.node.lines + b.node.lines, "the singleton's alarm")
    require(a.ask("send d7 blink") == "offline", "a silent device isn't offline")
    print("hub: ok")


if __name__ == "__main__":
    main()
