%% What Aloft does within a process, done the way Erlang programs do it: messages between processes,
%% names in a table of ETS, and workers under supervisors.
%%
%% Says `ready` and answers each line with `did`, then names of figures and their values:
%%   queue RECEIVERS PRODUCERS MESSAGES N  with N above 1, in lists of up to N messages
%%   names COUNT                           a process for each name
%%   lookups COUNT                         by two processes, so many each
%%   routed MESSAGES                       looked up by name and sent, by two processes
%%   restarts WORKERS KILLED ROUNDS        from the first kill to the last new worker's answer
-module(erlang_local).
-behaviour(gen_server).
-export([main/0, start_worker/2, init/1, handle_call/3, handle_cast/2]).

%% A supervisor scans the exits that wait for it at each start of a child, so programs spread many
%% children over several.
-define(SUPERVISORS, 100).

main() ->
    %% Reports of thousands of workers that were killed on purpose would be all that is measured.
    logger:set_primary_config(level, none),
    io:format("ready~n"),
    loop(none).

loop(State) ->
    case io:get_line("") of
        eof -> halt();
        {error, _} -> halt();
        Line ->
            [Word | Rest] = string:tokens(string:trim(Line), " "),
            {Answer, Next} = order(Word, [list_to_integer(N) || N <- Rest], State),
            io:format("did~s~n", [[io_lib:format(" ~s ~w", [K, V]) || {K, V} <- Answer]]),
            erlang:garbage_collect(),
            loop(Next)
    end.

order("queue", [Receivers, Producers, Messages, Slice], State) ->
    {queue(Receivers, Producers, Messages, Slice), State};
order("names", [Count], State) -> names(Count, State);
order("restarts", [Workers, Killed, Rounds], State) ->
    Supervisors = [element(2, supervisor:start_link(?MODULE, {supervisor, self()}))
                   || _ <- lists:seq(1, ?SUPERVISORS)],
    Each = max(1, Workers div ?SUPERVISORS),
    [{ok, _} = supervisor:start_child(
                 lists:nth((Index - 1) div Each rem ?SUPERVISORS + 1, Supervisors), [Index])
     || Index <- lists:seq(1, Workers)],
    Pids = started(Workers, #{}),
    Times = restart(Rounds, Workers div Killed, Pids),
    lists:foreach(fun stop/1, Supervisors),
    {[{"recovery_ms", lists:nth(Rounds div 2 + 1, lists:sort(Times)) / 1000000}], State};
order("lookups", [Count], {_, Table, Names, _} = State) ->
    {Taken, Found} = both(fun(Index) -> look(Table, Names, Index, Count, 0) end),
    {[{"lookups_per_s", 2 * Count * 1000000000 div Taken}, {"lost", 2 * Count - lists:sum(Found)}],
     State};
order("routed", [Messages], {_, Table, Names, Handled} = State) ->
    Before = counters:get(Handled, 1),
    Each = Messages div 2,
    Start = now_ns(),
    both(fun(Index) -> route(Table, Names, Index, Each) end),
    Done = wait(Handled, Before + 2 * Each, Start + 60000000000) - Before,
    Taken = now_ns() - Start,
    {[{"routed_per_s", Done * 1000000000 div Taken}, {"lost", 2 * Each - Done}], State}.

now_ns() -> erlang:monotonic_time(nanosecond).

%% Two processes at once: nanoseconds, and what each gave.
both(Body) ->
    Self = self(),
    Start = now_ns(),
    [spawn_link(fun() -> Self ! {gave, Body(Index)} end) || Index <- [1, 2]],
    Gave = [receive {gave, Value} -> Value end || _ <- [1, 2]],
    {now_ns() - Start, Gave}.

%% Messages: sender, number, and bytes that make it as large as Aloft's of 64.

queue(Receivers, Producers, Messages, Slice) ->
    Self = self(),
    Each = Messages div Producers div Receivers,
    Wanted = Each * Producers,
    Targets = [spawn_link(fun() -> receiver(Self, Wanted, #{}, 0) end)
               || _ <- lists:seq(1, Receivers)],
    Pad = binary:copy(<<0>>, 40),
    Start = now_ns(),
    [spawn_link(fun() -> produce(Producer, 0, Each, Targets, Pad, Slice) end)
     || Producer <- lists:seq(1, Producers)],
    Wrong = lists:sum([receive {received, Count} -> Count end || _ <- Targets]),
    Taken = now_ns() - Start,
    [{"msgs_per_s", Wanted * Receivers * 1000000000 div Taken}, {"lost", 0},
     {"out_of_order", Wrong}].

produce(_, Each, Each, _, _, _) -> ok;
produce(Producer, Number, Each, Targets, Pad, 1) ->
    send(Targets, {Producer, Number, Pad}),
    produce(Producer, Number + 1, Each, Targets, Pad, 1);
produce(Producer, Number, Each, Targets, Pad, Slice) ->
    Next = min(Each, Number + Slice),
    send(Targets, [{Producer, N, Pad} || N <- lists:seq(Number, Next - 1)]),
    produce(Producer, Next, Each, Targets, Pad, Slice).

send([], _) -> ok;
send([Target | Rest], Message) ->
    Target ! Message,
    send(Rest, Message).

receiver(Main, 0, _, Wrong) -> Main ! {received, Wrong};
receiver(Main, Left, Expected, Wrong) ->
    receive
        [{Producer, _, _} | _] = List ->
            {Next, Bad} = check(List, maps:get(Producer, Expected, 0), Wrong),
            receiver(Main, Left - length(List), Expected#{Producer => Next}, Bad);
        {Producer, Number, _} ->
            case Expected of
                #{Producer := Number} ->
                    receiver(Main, Left - 1, Expected#{Producer := Number + 1}, Wrong);
                #{Producer := _} ->
                    receiver(Main, Left - 1, Expected#{Producer := Number + 1}, Wrong + 1);
                _ ->
                    First = case Number of 0 -> 0; _ -> 1 end,
                    receiver(Main, Left - 1, Expected#{Producer => Number + 1}, Wrong + First)
            end
    end.

%% The number that is expected behind a list, and how many were out of order so far.
check([], Next, Wrong) -> {Next, Wrong};
check([{_, Next, _} | Rest], Next, Wrong) -> check(Rest, Next + 1, Wrong);
check([{_, Number, _} | Rest], _, Wrong) -> check(Rest, Number + 1, Wrong + 1).

%% Workers.

init({supervisor, Main}) ->
    Worker = #{id => worker, start => {?MODULE, start_worker, [Main]}},
    {ok, {#{strategy => simple_one_for_one, intensity => 1000000, period => 1}, [Worker]}};
init({worker, Main, Index}) ->
    Main ! {started, Index, self()},
    {ok, 0}.

stop(Supervisor) ->
    unlink(Supervisor),
    Ended = monitor(process, Supervisor),
    exit(Supervisor, shutdown),
    receive {'DOWN', Ended, _, _, _} -> ok end.

start_worker(Main, Index) -> gen_server:start_link(?MODULE, {worker, Main, Index}, []).

handle_call(ping, _, Count) -> {reply, Count + 1, Count + 1}.
handle_cast({ping, Main}, Count) -> Main ! pong, {noreply, Count + 1}.

started(0, Pids) -> Pids;
started(Left, Pids) ->
    receive {started, Index, Pid} -> started(Left - 1, Pids#{Index => Pid}) end.

%% Every so many-th is killed, others in each round.
restart(0, _, _) -> [];
restart(Round, Step, Pids) ->
    Victims = lists:seq(Round rem Step + 1, map_size(Pids), Step),
    Start = now_ns(),
    [exit(maps:get(Index, Pids), kill) || Index <- Victims],
    New = started(length(Victims), Pids),
    [gen_server:cast(maps:get(Index, New), {ping, self()}) || Index <- Victims],
    [receive pong -> ok end || _ <- Victims],
    [now_ns() - Start | restart(Round - 1, Step, New)].

%% Names.

names(Count, State) ->
    case State of
        {Old, Former, _, _} ->
            [exit(Pid, kill) || Pid <- Old],
            ets:delete(Former);
        none -> ok
    end,
    Table = ets:new(names, [set, public, {read_concurrency, true}]),
    Handled = counters:new(1, [write_concurrency]),
    Names = [iolist_to_binary(io_lib:format("session-~16..0w", [Index]))
             || Index <- lists:seq(0, Count - 1)],
    Pids = [begin
                Pid = spawn(fun() -> served(Handled) end),
                ets:insert(Table, {Name, Pid}),
                Pid
            end || Name <- Names],
    {[{"names", Count}], {Pids, Table, list_to_tuple(Names), Handled}}.

served(Handled) ->
    receive {_, _, _} -> counters:add(Handled, 1, 1), served(Handled) end.

%% A prime number of names further each time: the table's hash makes a random place of it.
next(At, Names) -> (At + 48271) rem tuple_size(Names) + 1.

look(_, _, _, 0, Found) -> Found;
look(Table, Names, At, Left, Found) ->
    Next = next(At, Names),
    [{_, _}] = ets:lookup(Table, element(Next, Names)),
    look(Table, Names, Next, Left - 1, Found + 1).

route(_, _, _, 0) -> ok;
route(Table, Names, At, Left) ->
    Next = next(At, Names),
    [{_, Pid}] = ets:lookup(Table, element(Next, Names)),
    Pid ! {Next, Left, 0},
    route(Table, Names, Next, Left - 1).

wait(Handled, Wanted, Limit) ->
    Count = counters:get(Handled, 1),
    case Count < Wanted andalso now_ns() < Limit of
        true -> receive after 1 -> wait(Handled, Wanted, Limit) end;
        false -> Count
    end.
