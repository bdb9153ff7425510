//! The built-in models by name, and the options of a check.

use std::ops::Range;

use regatta_text::diagnostic::Problem;

use super::edn::Value;
use super::log::Entry;
use crate::check::STEPS_MAX;
use crate::transactions::Isolation;

/// A built-in model.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ModelName {
    /// [`Register`](crate::Register): `:read`, `:write` and `:cas`.
    Register,
    /// [`KeyValue`](crate::KeyValue): `:get`, `:put` and `:append`.
    KeyValue,
    /// [`Queue`](crate::Queue): `:enqueue` and `:dequeue`.
    Queue,
    /// [`Lock`](crate::Lock): `:acquire` and `:release`.
    Lock,
    /// [`Set`](crate::Set): `:add` and `:read`.
    Set,
    /// [`Counter`](crate::Counter): `:add` and `:read`.
    Counter,
    /// [`Bank`](crate::Bank): `:transfer` and `:read`.
    Bank,
    /// [`ListAppend`](crate::ListAppend): `:txn`.
    ListAppend,
}

/// How a [`Log`](super::Log) is checked.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Options {
    /// The model. By default the other options or the operations decide it.
    pub model: Option<ModelName>,
    /// What a register or a counter holds at first; by default `nil`. Another value is an error with another model.
    pub initial: Value,
    /// Whether each `:value` is `[key value]`, as `jepsen.independent` writes it. Otherwise a key is in `:key`, if there is one.
    pub independent: bool,
    /// Whether each `:cas` that fails without an `:error` or `:exception` has seen another value than it expected. Jepsen
    /// does not promise that.
    pub strict_cas: bool,
    /// The bound of [`check_within`](crate::check_within), and of the search that snapshot isolation may need.
    pub steps_max: u64,
    /// The isolation that transactions must have; by default the strongest that `stale_reads` allows.
    pub isolation: Option<Isolation>,
    /// Whether transactions may have [stale reads](crate::ListAppend::stale_reads).
    pub stale_reads: bool,
    /// The total of a bank; by default that of its first read.
    pub total: Option<i64>,
    /// Whether the balances of a bank may be negative.
    pub overdraft: bool,
}

impl ModelName {
    /// All of them.
    pub const ALL: &[Self] = &[
        Self::Register,
        Self::KeyValue,
        Self::Queue,
        Self::Lock,
        Self::Set,
        Self::Counter,
        Self::Bank,
        Self::ListAppend,
    ];

    /// Its name on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Register => "cas-register",
            Self::KeyValue => "kv",
            Self::Queue => "queue",
            Self::Lock => "lock",
            Self::Set => "set",
            Self::Counter => "counter",
            Self::Bank => "bank",
            Self::ListAppend => "list-append",
        }
    }

    /// The first model that has the operation with this name.
    pub(super) fn with_function(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|model| model.functions().contains(&name))
    }

    const fn functions(self) -> &'static [&'static str] {
        match self {
            Self::Register => &["read", "write", "cas"],
            Self::KeyValue => &["get", "put", "append"],
            Self::Queue => &["enqueue", "dequeue"],
            Self::Lock => &["acquire", "release"],
            Self::Set | Self::Counter => &["add", "read"],
            Self::Bank => &["transfer", "read"],
            Self::ListAppend => &["txn"],
        }
    }

    pub(super) fn describe(self) -> String {
        format!("`{}` has :{}", self.name(), self.functions().join(", :"))
    }

    pub(super) fn lacks(self, entry: &Entry) -> Problem {
        entry.problem(format!("the model has no operation `{}`", entry.f)).help(self.describe())
    }
}

impl Options {
    /// The isolation that is checked.
    #[must_use]
    pub fn level(&self) -> Isolation {
        self.isolation.unwrap_or(if self.stale_reads {
            Isolation::Serializable
        } else {
            Isolation::default()
        })
    }

    const fn is_for_transactions(&self) -> bool {
        self.isolation.is_some() || self.stale_reads
    }

    /// The model that alone has one of these options.
    pub(super) fn implied_model(&self) -> Option<ModelName> {
        let bank = (self.total.is_some() || self.overdraft).then_some(ModelName::Bank);
        self.is_for_transactions().then_some(ModelName::ListAppend).or(bank)
    }

    /// Refuses an option that `model` would ignore. The problem is placed at `span`.
    pub(super) fn check_for(&self, model: ModelName, span: Range<usize>) -> Result<(), Problem> {
        let takes_initial = matches!(
            (model, &self.initial),
            (ModelName::Register, _) | (ModelName::Counter, Value::Integer(_)) | (_, Value::Nil)
        );
        let (lacking, help) = if !takes_initial {
            ("first value like this", "`initial` is for a register, or an integer for a counter")
        } else if self.is_for_transactions() && model != ModelName::ListAppend {
            ("transactions", "`isolation` and `stale_reads` are for `list-append`")
        } else if self.stale_reads && self.level() == Isolation::StrictSerializable {
            ("stale reads at this level", "`stale_reads` is for the levels below `strict-serializable`")
        } else if (self.total.is_some() || self.overdraft) && model != ModelName::Bank {
            ("accounts", "`total` and `overdraft` are for `bank`")
        } else {
            return Ok(());
        };
        let problem = Problem::new(span, format!("the model `{}` has no {lacking}", model.name()));
        Err(problem.help(format!("{help}: leave it out")))
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            model: None,
            initial: Value::Nil,
            independent: false,
            strict_cas: false,
            steps_max: STEPS_MAX,
            isolation: None,
            stale_reads: false,
            total: None,
            overdraft: false,
        }
    }
}
