%% The workload of `workload.rs` with the processes, names and distribution of Erlang.
%%
%% `far` serves requests of the near node. `near` runs one trial, prints each figure as a line with its name and value, and
%% ends. Messages are binaries of the same length as on the other systems, and numbered like theirs.
-module(workload).
-export([far/0, near/1, echo/1, sink/3, nothing/0, cpu_ns/0]).
-behaviour(gen_server).
-export([init/1, handle_call/3, handle_cast/2]).

-define(PAYLOAD, 64).
-define(BULK, 1048576).
-define(FLOOD_SENDERS, 4).
-define(NAMES_MAX, 4096).
%% Messages of a flood count as lost if none arrives for this long after the senders stopped.
-define(DRAIN_MS, 2000).
%% The longest wait for the next message of a flood beside small requests.
-define(SILENCE_MAX_MS, 3000).

%% The far node: it starts echoes and sinks, and reports what the sinks have counted.
far() ->
    register(control, self()),
    Received = counters:new(?FLOOD_SENDERS, [write_concurrency]),
    Late = counters:new(?FLOOD_SENDERS, [write_concurrency]),
    far_loop(Received, Late).

far_loop(Received, Late) ->
    receive
        {From, {echo, Count}} ->
            [register(name("echo", I), spawn(?MODULE, echo, [name("client", I)])) || I <- lists:seq(1, Count)],
            From ! done;
        {From, {sink, Count}} ->
            [register(name("sink", I), spawn(?MODULE, sink, [I, Received, Late])) || I <- lists:seq(1, Count)],
            From ! done;
        {From, serve} ->
            {ok, _} = gen_server:start({local, store}, ?MODULE, [], []),
            From ! done;
        {From, {time_flood, Duration}} ->
            spawn(fun() -> From ! {flood, time_flood(Received, Duration)} end),
            From ! done;
        {From, mark} ->
            From ! {mark, erlang:monotonic_time(nanosecond), total(Received), total(Late), rss_peak_kib()}
    end,
    far_loop(Received, Late).

%% As `busy/rate.rs`. The far node does this, because a request to it would wait behind the flood.
time_flood(Received, Duration) ->
    Begin = erlang:monotonic_time(nanosecond),
    Cpu = cpu_ns(),
    timer:sleep(Duration),
    Arrival = next_arrival(Received),
    {Begin, Arrival, cpu_ns() - Cpu}.

next_arrival(Received) ->
    next_arrival(Received, total(Received), erlang:monotonic_time(millisecond) + ?SILENCE_MAX_MS).

next_arrival(Received, Before, Deadline) ->
    case {total(Received), erlang:monotonic_time(millisecond)} of
        {Count, _} when Count > Before -> {Count, erlang:monotonic_time(nanosecond)};
        {_, Now} when Now > Deadline -> silence;
        _ -> timer:sleep(1), next_arrival(Received, Before, Deadline)
    end.

echo(Client) ->
    Near = list_to_atom(os:getenv("PEERS_NEAR")),
    echo_loop({Client, Near}).

echo_loop(To) ->
    receive Body -> To ! Body end,
    echo_loop(To).

sink(Index, Received, Late) ->
    sink_loop(0, Index, Received, Late).

sink_loop(Next, Index, Received, Late) ->
    Sequence = receive
        <<S:64/little, _/binary>> -> S;
        {S, _Body} -> S
    end,
    Sequence < Next andalso counters:add(Late, Index, 1),
    counters:add(Received, Index, 1),
    sink_loop(max(Next, Sequence + 1), Index, Received, Late).

nothing() -> ok.

%% The server of typed calls.
init([]) -> {ok, []}.
handle_call({put, Id, _Name, _Price, _InStock}, _From, State) -> {reply, Id, State}.
handle_cast(_, State) -> {noreply, State}.

%% The near node: [Far, Probe, InFlight, WarmUpMs, WindowMs].
near([Far, Probe, InFlight, WarmUp, Window]) ->
    connected(Far, 200),
    run(Probe, Far, InFlight, WarmUp, Window),
    halt(0).

connected(_Far, 0) -> exit(no_connection);
connected(Far, Tries) ->
    case net_kernel:connect_node(Far) of
        true -> wait_control(Far, 200);
        _ -> timer:sleep(20), connected(Far, Tries - 1)
    end.

wait_control(_Far, 0) -> exit(no_control);
wait_control(Far, Tries) ->
    case rpc:call(Far, erlang, whereis, [control]) of
        Pid when is_pid(Pid) -> ok;
        _ -> timer:sleep(20), wait_control(Far, Tries - 1)
    end.

run(round_trip, Far, _, WarmUp, Window) ->
    ask(Far, {echo, 1}),
    register(name("client", 1), self()),
    Body = body(?PAYLOAD),
    Trip = fun() -> {name("echo", 1), Far} ! Body, receive <<_:?PAYLOAD/binary>> -> ok end end,
    samples(Trip, Far, WarmUp, Window);
run(spawn, Far, _, WarmUp, Window) ->
    samples(fun() -> true = is_pid(spawn(Far, ?MODULE, nothing, [])) end, Far, WarmUp, Window);
run(saturation, Far, InFlight, WarmUp, Window) ->
    ask(Far, {echo, InFlight}),
    Done = counters:new(InFlight, [write_concurrency]),
    Body = body(?PAYLOAD),
    [register(name("client", I), spawn(fun() ->
        receive go -> ok end,
        client({name("echo", I), Far}, Body, Done, I) end)) || I <- lists:seq(1, InFlight)],
    [name("client", I) ! go || I <- lists:seq(1, InFlight)],
    rate(Done, WarmUp, Window);
run(call, Far, _, WarmUp, Window) ->
    ask(Far, serve),
    samples(fun() -> call(Far, 7) end, Far, WarmUp, Window);
run(calls, Far, InFlight, WarmUp, Window) ->
    ask(Far, serve),
    Done = counters:new(InFlight, [write_concurrency]),
    [spawn_link(fun() -> caller(Far, 0, Done, I) end) || I <- lists:seq(1, InFlight)],
    rate(Done, WarmUp, Window);
run(flood, Far, _, WarmUp, Window) ->
    Rest = body(?PAYLOAD - 8),
    flood(fun(S) -> <<S:64/little, Rest/binary>> end, Far, WarmUp, Window);
run(bulk, Far, _, WarmUp, Window) ->
    Body = body(?BULK),
    flood(fun(S) -> {S, Body} end, Far, WarmUp, Window);
run({busy, Bytes, Batch, Patience}, Far, _, WarmUp, Window) ->
    ask(Far, {echo, 1}),
    ask(Far, {sink, 1}),
    Cpu = cpu_ns(),
    ask(Far, {time_flood, WarmUp + Window}),

    %% Request N is due N ms after `Begin`. Both arrays hold nanoseconds since then, or 0.
    Count = WarmUp + Window,
    Sent = atomics:new(Count, []),
    Answered = atomics:new(Count, []),
    Begin = erlang:monotonic_time(millisecond),
    Now = fun() -> erlang:monotonic_time(nanosecond) - Begin * 1000000 end,

    Main = self(),
    Rest = body(?PAYLOAD - 8),
    Request = fun(N) -> atomics:put(Sent, N, Now()), {name("echo", 1), Far} ! <<N:64/little, Rest/binary>> end,
    register(name("client", 1), spawn_link(fun() -> replies(Count, Answered, Now), Main ! answered end)),

    Body = body(Bytes),
    Stop = counters:new(1, []),
    Release = start_flood({name("sink", 1), Far}, fun(S) -> {S, Body} end, Batch, Stop),
    spawn_link(fun() -> pace(1, Count, Begin, Release, Request) end),

    erlang:send_after(Begin + Count + Patience, self(), out_of_patience, [{abs, true}]),
    receive answered -> ok; out_of_patience -> ok end,
    Times = [{atomics:get(Sent, N), atomics:get(Answered, N)} || N <- lists:seq(1, Count)],
    End = Now(),
    NearCpu = cpu_ns() - Cpu,
    {From, {Received, Until}, FarCpu} = receive {flood, Timed} -> Timed end,
    counters:add(Stop, 1, 1),

    io:put_chars([io_lib:format("sent_ns ~b~nanswered_ns ~b~n", [S, A]) || {S, A} <- Times]),
    figure("end_ns", End),
    figure("cpu_ns", NearCpu),
    figure("far_cpu_ns", FarCpu),
    figure("received", Received),
    figure("ns", Until - From).

%% Returns a function that releases the next batch, as in `busy/batches.rs`.
start_flood(To, Numbered, endless, Stop) ->
    spawn_link(fun() -> sender(To, Numbered, 0, counters:new(1, []), Stop, 1) end),
    fun() -> ok end;
start_flood(To, Numbered, Batch, _Stop) ->
    Sender = spawn_link(fun() -> batches(To, Numbered, 0, Batch) end),
    fun() -> Sender ! batch end.

batches(To, Numbered, First, Batch) ->
    receive batch -> ok end,
    [To ! Numbered(S) || S <- lists:seq(First, First + Batch - 1)],
    batches(To, Numbered, First + Batch, Batch).

%% Each request has a process of its own, because a busy connection suspends a sender after every message.
pace(N, Count, Begin, Release, Request) ->
    case erlang:monotonic_time(millisecond) < Begin + N of
        true -> erlang:send_after(Begin + N, self(), due, [{abs, true}]), receive due -> ok end;
        false -> ok
    end,
    Release(),
    N =< Count andalso spawn(fun() -> Request(N) end),
    pace(N + 1, Count, Begin, Release, Request).

replies(0, _Answered, _Now) -> ok;
replies(Left, Answered, Now) ->
    receive <<N:64/little, _:(?PAYLOAD - 8)/binary>> -> atomics:put(Answered, N, Now()) end,
    replies(Left - 1, Answered, Now).

rate(Done, WarmUp, Window) ->
    timer:sleep(WarmUp),
    {Before, Begin} = {total(Done), erlang:monotonic_time(nanosecond)},
    timer:sleep(Window),
    {After, End} = {total(Done), erlang:monotonic_time(nanosecond)},
    figure("round_trips", After - Before),
    figure("ns", End - Begin).

call(Far, Id) ->
    Id = gen_server:call({store, Far}, {put, Id, <<"a pound of apples">>, 2.5, true}).

caller(Far, Id, Done, Index) ->
    call(Far, Id),
    counters:add(Done, Index, 1),
    caller(Far, Id + 1, Done, Index).

client(To, Body, Done, Index) ->
    To ! Body,
    receive <<_:?PAYLOAD/binary>> -> counters:add(Done, Index, 1) end,
    client(To, Body, Done, Index).

flood(Numbered, Far, WarmUp, Window) ->
    ask(Far, {sink, ?FLOOD_SENDERS}),
    Sent = counters:new(?FLOOD_SENDERS, [write_concurrency]),
    Stop = counters:new(1, []),
    [spawn(fun() -> sender({name("sink", I), Far}, Numbered, 0, Sent, Stop, I) end)
     || I <- lists:seq(1, ?FLOOD_SENDERS)],
    timer:sleep(WarmUp),
    {mark, Begin, Before, LateBefore, _} = ask(Far, mark),
    timer:sleep(Window),
    {mark, End, After, LateAfter, _} = ask(Far, mark),
    Backlog = total(Sent) - After,
    counters:add(Stop, 1, 1),
    {Last, Rss} = drained(Far, Sent, -1, erlang:monotonic_time(millisecond)),
    figure("received", After - Before),
    figure("late", LateAfter - LateBefore),
    figure("ns", End - Begin),
    figure("backlog", max(0, Backlog)),
    figure("sent", total(Sent)),
    figure("arrived", Last),
    figure("rss_peak_kib", max(Rss, rss_peak_kib())).

sender(To, Numbered, Sequence, Sent, Stop, Index) ->
    To ! Numbered(Sequence),
    counters:add(Sent, Index, 1),
    case counters:get(Stop, 1) of
        0 -> sender(To, Numbered, Sequence + 1, Sent, Stop, Index);
        _ -> ok
    end.

drained(Far, Sent, Seen, Since) ->
    {mark, _, Received, _, Rss} = ask(Far, mark),
    Now = erlang:monotonic_time(millisecond),
    Progress = case Received > Seen of true -> Now; false -> Since end,
    case Received >= total(Sent) orelse Now - Progress > ?DRAIN_MS of
        true -> {Received, Rss};
        false -> timer:sleep(10), drained(Far, Sent, Received, Progress)
    end.

%% Repeats `Act`, and prints the times of those calls that begin after the warm-up.
samples(Act, Far, WarmUp, Window) ->
    repeat(Act, erlang:monotonic_time(nanosecond) + WarmUp * 1000000, []),
    FarCpu = rpc:call(Far, ?MODULE, cpu_ns, []),
    Cpu = cpu_ns(),
    Begin = erlang:monotonic_time(nanosecond),
    Times = repeat(Act, Begin + Window * 1000000, []),
    End = erlang:monotonic_time(nanosecond),
    figure("cpu_ns", cpu_ns() - Cpu),
    figure("far_cpu_ns", rpc:call(Far, ?MODULE, cpu_ns, []) - FarCpu),
    figure("ns", End - Begin),
    [figure("sample", Time) || Time <- Times].

repeat(Act, Until, Times) ->
    case erlang:monotonic_time(nanosecond) of
        Sent when Sent >= Until -> Times;
        Sent ->
            Act(),
            repeat(Act, Until, [erlang:monotonic_time(nanosecond) - Sent | Times])
    end.

ask(Far, What) ->
    {control, Far} ! {self(), What},
    receive
        done -> done;
        Mark when element(1, Mark) =:= mark -> Mark
    after 5000 -> exit({no_answer, What})
    end.

total(Counters) ->
    #{size := Size} = counters:info(Counters),
    lists:sum([counters:get(Counters, I) || I <- lists:seq(1, Size)]).

%% The processor time of this node, which Linux gives in ticks of 10 ms. `statistics(runtime)` leaves out the kernel's part.
cpu_ns() ->
    {ok, Stat} = file:read_file("/proc/self/stat"),
    [User, Kernel] = lists:sublist(binary:split(Stat, <<" ">>, [global]), 14, 2),
    (binary_to_integer(User) + binary_to_integer(Kernel)) * 10000000.

rss_peak_kib() ->
    {ok, Status} = file:read_file("/proc/self/status"),
    {match, [Kib]} = re:run(Status, "VmHWM:\\s+(\\d+)", [{capture, all_but_first, list}]),
    list_to_integer(Kib).

body(Bytes) -> binary:copy(<<7>>, Bytes).

name(Kind, Index) when Index =< ?NAMES_MAX ->
    list_to_atom(Kind ++ "-" ++ integer_to_list(Index)).

figure(Name, Value) -> io:format("~s ~b~n", [Name, Value]).
