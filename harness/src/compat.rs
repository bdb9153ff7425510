//! Earlier names of what a suite takes from this crate, hidden and deprecated, so that suites written against a
//! release keep compiling. `docs/UPGRADE-OLD.md` lists what Rust cannot alias.
//!
//! Each module here is re-exported by the one that had its names.

pub(crate) mod root {
    #[doc(hidden)]
    pub mod expect {
        pub mod history {
            #[deprecated = "use `regatta_harness::history::Checker`"]
            pub type Checker = crate::history::Checker;
            #[deprecated = "use `regatta_harness::history::History`"]
            pub type History = crate::history::History;
        }
    }

    #[doc(hidden)]
    pub mod record {
        // A re-export does not warn, but `use Ask::*` does not work through an alias.
        #[deprecated = "use `regatta_harness::history::RegisterOperation`"]
        pub use crate::history::RegisterOperation as Ask;

        #[deprecated = "use `regatta_harness::history::Event`"]
        pub type Event = crate::history::Event;
        #[deprecated = "use `regatta_harness::history::MessageEvent`"]
        pub type Passage = crate::history::MessageEvent;
        #[deprecated = "use `regatta_harness::history::EventKind`"]
        pub type What = crate::history::EventKind;
    }
}

pub(crate) mod cli {
    use std::ffi::OsString;

    use crate::behaviour::Behaviours;

    #[doc(hidden)]
    #[deprecated = "use `regatta_harness::cli::suite`"]
    pub fn main_with<I>(arguments: I, behaviours: &Behaviours, command: &str) -> u8
    where
        I: IntoIterator<Item: Into<OsString> + Clone>,
    {
        crate::cli::suite(arguments, behaviours, command)
    }
}

pub(crate) mod exit {
    #[doc(hidden)]
    #[deprecated = "use `regatta_harness::exit::BAD_FILE`"]
    pub const BAD_SCENARIO: u8 = crate::exit::BAD_FILE;
}

pub(crate) mod load {
    #[doc(hidden)]
    pub mod work {
        use std::time::Duration;

        use crate::behaviour::work;

        #[deprecated = "use `regatta_harness::behaviour::work::allocate`"]
        pub fn allocate(times: u64) {
            work::allocate(times);
        }

        #[deprecated = "use `regatta_harness::behaviour::work::burn`"]
        pub fn burn(turns: u64) {
            work::burn(turns);
        }

        #[deprecated = "use `regatta_harness::behaviour::work::spin`"]
        pub fn spin(time: Duration) {
            work::spin(time);
        }
    }
}
