%% Calls of gen_servers on another node by their `global` names: script/measure entities.
%%
%% Both nodes read lines. `serve COUNT` starts servers, `link NODE` connects, and
%% `calls CALLERS EACH` prints the seconds. Each caller has a server of its own.
-module(erlang_global).
-behaviour(gen_server).
-export([main/0, init/1, handle_call/3, handle_cast/2]).

main() ->
    case io:get_line("") of
        Line when is_list(Line) ->
            io:format("= ~w~n", [order(string:tokens(Line, " \n"))]),
            main();
        _ -> halt()
    end.

order(["serve", Count]) ->
    [{ok, _} = gen_server:start({global, {echo, N}}, ?MODULE, [], [])
     || N <- lists:seq(1, list_to_integer(Count))],
    ok;
order(["link", Node]) ->
    true = net_kernel:connect_node(list_to_atom(Node)),
    global:sync();
order(["calls", Callers, Each]) ->
    Self = self(),
    Body = binary:copy(<<7>>, 64),
    Began = erlang:monotonic_time(nanosecond),
    Pids = [spawn_link(fun() -> call({echo, N}, Body, list_to_integer(Each)), Self ! done end)
            || N <- lists:seq(1, list_to_integer(Callers))],
    [receive done -> ok end || _ <- Pids],
    (erlang:monotonic_time(nanosecond) - Began) / 1.0e9.

call(_, _, 0) -> ok;
call(Name, Body, Left) ->
    Body = gen_server:call({global, Name}, Body, 10000),
    call(Name, Body, Left - 1).

init([]) -> {ok, []}.
handle_call(Body, _From, State) -> {reply, Body, State}.
handle_cast(_, State) -> {noreply, State}.
