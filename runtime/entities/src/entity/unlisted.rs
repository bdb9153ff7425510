//! Two types that every entity seems to list, for the sake of the compiler's messages.
//!
//! If a trait has one implementation for an entity, the compiler infers its parameter from that, and reports a request that is not listed
//! as "mismatched types". If it has none, it reports before it knows the request. With two more, it names the request and the remedy.

use super::{Accepts, Awaits, Callable, Durable, Never, Runs, Schedules, View, Viewable};

macro_rules! unlisted {
    ($($name:ident)*) => {$(
        #[derive(Debug)]
        pub enum $name {}

        #[doc(hidden)]
        #[diagnostic::do_not_recommend]
        impl<E: Durable> Accepts<$name> for E {
            const NAME: &'static str = "";
            type Reply = Never;
            type Error = Never;

            fn wrap(request: $name) -> E::Requests {
                match request {}
            }

            fn unwrap(_: E::Requests) -> Option<$name> {
                None
            }

            fn unwrap_reply(_: E::Replies) -> Option<Result<Never, Never>> {
                None
            }
        }

        #[doc(hidden)]
        #[diagnostic::do_not_recommend]
        impl<E: Durable> View<$name> for E {
            type Reply = Never;

            fn view(&self, request: $name) -> Never {
                match request {}
            }
        }

        #[doc(hidden)]
        #[diagnostic::do_not_recommend]
        impl<E: Durable> Viewable<$name> for E {
            fn into_view(result: Result<Never, Never>) -> Never {
                match result {}
            }
        }

        #[doc(hidden)]
        #[diagnostic::do_not_recommend]
        impl<E: Durable> Callable<$name> for E {}

        #[doc(hidden)]
        #[diagnostic::do_not_recommend]
        impl<E, T> Awaits<T, $name> for E {}

        #[doc(hidden)]
        #[diagnostic::do_not_recommend]
        impl<E> Runs<$name> for E {}

        #[doc(hidden)]
        #[diagnostic::do_not_recommend]
        impl<E> Schedules<$name> for E {
            const NAME: &'static str = "";
        }
    )*};
}

unlisted!(Unlisted AlsoUnlisted);
