//! The rules by name. The text of a rule is both its doc comment and the title of its findings.
//!
//! The drills have their own texts, in `drills::rule`. `docs/contributing/MODEL.md` lists the promises that
//! have no rule.

macro_rules! rules {
    ($($name:ident = $text:literal,)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(super) enum Rule { $(#[doc = $text] $name),+ }

        impl Rule {
            pub(super) const fn text(self) -> &'static str {
                match self { $(Self::$name => $text),+ }
            }
        }
    };
}

rules! {
    AtMostOnce = "a message arrives at most once",
    RightReceiver = "a message reaches only its receiver",
    NoEffect = "an operation that was refused has no effect",
    NotLost = "an accepted message is lost only with its connection or its receiver",
    Acked = "an acknowledged message is in the mailbox",
    Order = "the messages of a sender arrive in order",
    OrderAcross = "the messages of a sender keep their order across the receivers on a node",
    BeforeEnd = "messages arrive before the exit and the `Down` of their sender",
    Prompt = "a sender with little queued waits for no backlog",
    EvenShares = "senders with a backlog share the path about evenly",
    FloodFlows = "a flood gets at least half of its path",
    ControlPasses = "a flood causes no suspicion and costs no lease, even if its path becomes narrower",
    ErrorHasCause = "an error has its cause",
    SuccessIsPossible = "a send fails if it cannot be accepted",
    Deadline = "an operation ends at its deadline, and does not time out before it",
    WaitEnds = "a wait ends with its connection, or when there is room",
    Overflow = "a full mailbox follows its policy",
    Alias = "an alias takes messages until it is removed",
    NotEarly = "a timer does not fire early, nor after it was cancelled",
    TimerFires = "a timer fires when it is due",
    CallEnds = "a call ends with what its server did",
    Terminate = "`terminate` runs once when a server stops itself, and not after a panic or a kill",

    DownOnce = "a monitor fires once, and not after it was removed",
    DownHasCause = "a `Down` has the reason of an end",
    MonitorFires = "a monitor fires when its process or its connection ends",
    ExitHasCause = "an exit comes from a signal or over a link",
    EndHasCause = "a process ends only for a reason",
    SignalWorks = "an exit signal ends its receiver, or is trapped",
    LinkFires = "a link fires when its process or its connection ends",

    Status = "`members` agrees with the events of a node",
    Sequence = "each event of a node follows from its state, and a replaced node is down",
    NoFalseAlarm = "an undisturbed connection stays, and its node is not suspected",
    NoHaste = "a node is suspected only after 2 s of silence, counted anew after a pause",
    Evidence = "the evidence for a loss is true",
    Counters = "the counters of a node agree with its events",
    SilenceIsNoticed = "a silent node is suspected, and loses its connection",
    SilentIsDown = "a node that no member hears is down",
    HeardIsNotDown = "a node that a member hears is not down",
    HandOver = "a node that leaves gives up its groups, answers its calls and delivers its messages",
    Stages = "a node that leaves refuses spawns at once and calls after half a second, and ends when it is idle",
    Left = "all members learn that a node has left",
    Connect = "nodes connect when nothing hinders them",
    Reconnect = "a lost node is dialled until it is connected",
    Idle = "an idle connection carries only heartbeats, and a far one has all lanes",
    Mesh = "members form a full mesh",
    View = "nodes that hear each other have the same view",
    TrueView = "a view has the nodes that are reached, and the cuts between them",
    Ready = "a node is ready when it votes and reaches a majority",

    LocalName = "a local name belongs to one live process",
    NameHasOwner = "a node lists a global name only while it is registered",
    NameIsGivenUp = "a node stops listing a name once a connected node knows that it was given up",
    NameIsKnown = "connected nodes learn of a global name",
    Twin = "a global name is a local name on the node of its process, and nowhere else",
    NameStays = "a registration lasts until it is given up or loses",
    OneOwner = "of two registrations, one loses",
    EarliestWins = "the earliest registration wins",
    LoserIsTold = "the loser of a name gets one exit signal",
    NewsInOrder = "a node sees the names and members of another one change in their order",
    OneHolder = "a confirmed name has one holder at a time",
    TokensGrow = "fencing tokens grow",
    MajorityGrants = "a majority confirms a free name, and renews it",
    AlwaysOne = "a unique process runs if a candidate reaches a majority",
    Members = "connected nodes list the members of a group, and no others",
    GroupMonitor = "a monitor of a group tells every change",

    OneChild = "a remote spawn starts one child, or none if it is refused",
    Bound = "a late or bound child ends",
    Placed = "a supervisor keeps one child on the nodes that it reaches",
    Listed = "`remote_pids` lists each process once",
    Supervisor = "a supervisor stops and restarts children as its strategy says",
}
