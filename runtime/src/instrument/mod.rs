//! [`always!`](crate::always), [`sometimes!`](crate::sometimes) and [`fault_point!`](crate::fault_point): what a
//! service tells the test harness from inside its production code.
//!
//! Without the feature `instrument`, which only the harness enables, each macro expands to code that is type-checked and
//! never runs. With it, each place reports to the observer of its thread. A run sets that on the threads of its nodes,
//! so runs in one program do not see each other. The notes of [`entities`] go to the same observer.

pub mod entities;

/// States a condition that holds whenever the code gets here. In a run of the harness, a violation fails the run, with
/// this file and line; the process goes on.
///
/// The name is a string literal that says what holds. A format string and its arguments may follow, which the report
/// shows. Outside a run neither the condition nor the arguments are evaluated, and a build without the harness contains
/// no code for them.
///
/// This macro, `sometimes!` and `fault_point!` work in every world: in processes, and in the tokio tasks and blocking
/// tasks that they spawn. On a thread that the service starts itself, they work only if that thread is simulated.
///
/// ```
/// fn withdraw(balance: &mut i64, amount: i64) {
///     *balance -= amount;
///     regatta::always!(*balance >= 0, "no account is overdrawn", "{balance} after taking {amount}");
/// }
///
/// // This is not a run of the harness.
/// withdraw(&mut 5, 10);
/// ```
///
/// The condition is type-checked in every build:
///
/// ```compile_fail,E0308
/// regatta::always!(1, "a number is no condition");
/// ```
#[macro_export]
macro_rules! always {
    ($condition:expr, $name:literal $(,)?) => {
        $crate::always!($condition, $name, "")
    };
    ($condition:expr, $name:literal, $($details:tt)+) => {
        if $crate::__is_observed!() {
            let holds: bool = $condition;
            if !holds {
                $crate::__observe!(violated, Always, $name, ::core::format_args!($($details)+));
            }
        }
    };
}

/// Names a situation that tests should reach: the condition holds here at least once. `regatta explore` reports each
/// situation that no run reached, including those whose code never ran.
///
/// The name is a string literal; places with the same name are one situation. Outside a run of the harness the
/// condition is not evaluated, and a build without the harness contains no code for it.
///
/// ```
/// # let (answered, order) = (std::collections::BTreeSet::from([7]), 7);
/// regatta::sometimes!(answered.contains(&order), "an order arrives twice");
/// ```
#[macro_export]
macro_rules! sometimes {
    ($condition:expr, $name:literal $(,)?) => {
        if $crate::__is_observed!() {
            let holds: bool = $condition;
            $crate::__observe!(evaluated, Sometimes, $name, holds);
        }
    };
}

/// Whether the code should take a rare path now, one that it has to survive: an error, a delay, a tiny buffer.
///
/// This is `false`, except in a run of the harness whose scenario sets `fault_points`. There the seed switches on about
/// half of the points, by their names, and each of those fires with the chance that the scenario gives. In a build
/// without the harness it is the constant `false`.
///
/// Fault points stop firing at the step `heal = "all"`, in the calm phase, and when the audits begin.
///
/// ```
/// let batch_max = if regatta::fault_point!("batches are tiny") { 1 } else { 1024 };
/// assert_eq!(batch_max, 1024);
/// ```
#[macro_export]
macro_rules! fault_point {
    ($name:literal $(,)?) => {
        $crate::__observe!(fires, FaultPoint, $name)
    };
}

#[cfg(not(feature = "instrument"))]
mod off {
    #[doc(hidden)]
    #[macro_export]
    macro_rules! __is_observed {
        () => {
            false
        };
    }

    #[doc(hidden)]
    #[macro_export]
    macro_rules! __observe {
        ($method:ident, $kind:ident, $name:literal) => {{
            let _: &str = $name;
            false
        }};
        ($method:ident, $kind:ident, $name:literal, $argument:expr) => {{
            let _: (&str, _) = ($name, &$argument);
        }};
    }

    // Every build without the feature proves that the macros evaluate nothing, and need no state.
    const _: () = {
        const fn must_not_run() -> bool {
            panic!("a condition is evaluated without the harness")
        }

        always!(must_not_run(), "always");
        sometimes!(must_not_run(), "sometimes");
        let has_fired = fault_point!("fault point");
        assert!(!has_fired);
    };
}

#[cfg(feature = "instrument")]
pub use on::*;

#[cfg(feature = "instrument")]
mod on {
    use std::cell::RefCell;
    use std::fmt;
    use std::rc::Rc;

    pub use inventory::submit;
    pub use regatta_proto::constants::seed_thread as seed_constants;

    #[doc(hidden)]
    #[macro_export]
    macro_rules! __is_observed {
        () => {
            $crate::instrument::observer().is_some()
        };
    }

    #[doc(hidden)]
    #[macro_export]
    macro_rules! __observe {
        ($method:ident, $kind:ident, $name:literal $(, $argument:expr)?) => {{
            const __SITE: $crate::instrument::Site = $crate::instrument::Site {
                kind: $crate::instrument::Kind::$kind,
                name: $name,
                file: ::core::file!(),
                line: ::core::line!(),
            };
            $crate::instrument::submit!(__SITE);
            let observed = $crate::instrument::observer().map(|it| it.$method(__SITE $(, $argument)?));
            observed.unwrap_or_default()
        }};
    }

    /// A place in the code where one of the macros stands.
    #[derive(Debug, Clone, Copy)]
    pub struct Site {
        /// Which macro.
        pub kind: Kind,
        /// The name that it was given.
        pub name: &'static str,
        /// The file, as the compiler names it.
        pub file: &'static str,
        /// The line, from 1.
        pub line: u32,
    }

    inventory::collect!(Site);

    /// One of the macros.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Kind {
        /// `always!`
        Always,
        /// `sometimes!`
        Sometimes,
        /// `fault_point!`
        FaultPoint,
    }

    /// What the macros report to.
    pub trait Observer {
        /// The condition of an `always!` does not hold.
        fn violated(&self, site: Site, details: fmt::Arguments<'_>);

        /// The condition of a `sometimes!` was evaluated.
        fn evaluated(&self, site: Site, holds: bool);

        /// Whether a `fault_point!` fires now.
        fn fires(&self, site: Site) -> bool;

        /// Whether it wants the notes of entities.
        fn records_entities(&self) -> bool {
            false
        }

        /// The scenario's `entity_shortcuts`.
        fn allows_entity_shortcuts(&self) -> bool {
            true
        }

        /// Something has happened to an entity.
        fn entity(&self, _note: super::entities::Note) {}

        /// The current handler of an entity rejects its request, with an error of this type.
        fn rejection(&self, _type_name: &'static str) {}
    }

    thread_local! {
        static OBSERVER: RefCell<Option<Rc<dyn Observer>>> = const { RefCell::new(None) };
    }

    /// Replaces the observer of this thread.
    pub fn set_observer(observer: Option<Rc<dyn Observer>>) {
        OBSERVER.set(observer);
    }

    /// The observer of this thread.
    #[must_use]
    pub fn observer() -> Option<Rc<dyn Observer>> {
        // A destructor may get here while its thread ends.
        OBSERVER.try_with(|observer| observer.borrow().clone()).ok().flatten()
    }

    /// Every site of the program, in no order. The list is complete before `main` starts.
    pub fn sites() -> impl Iterator<Item = Site> {
        inventory::iter::<Site>.into_iter().copied()
    }
}
