//! The list of an entity's handlers, and the traits with which the compiler checks a use against that list.

use std::any::TypeId;

use regatta::server::Message;

use super::dispatch::unlisted_timer;
use super::{Context, Durable, Failure, Never, StoredReply, StoredTimer, View};
use crate::placement::is_kind;

/// Lists all that a [`Durable`](crate::typed::Durable) entity takes. Each section may be left out, and they come in this order:
///
/// ```text
/// handlers! {
///     Order {
///         views { Show = "show" }                 // View<Show>
///         calls { Cancel = "cancel" }             // Handle<Cancel>, for any caller
///         asks { Confirm = "confirm" }            // Handle<Confirm>, for entities only
///         messages { Place = "place" }            // OnMessage<Place>, for entities only
///         replies { Stock: Take, Wallet: Pay }    // OnReply<Stock, Take> and OnReply<Wallet, Pay>
///         effects { Receipt }                     // OnEffect<Receipt>
///         timers { Expire = "expire" }            // OnTimer<Expire>
///         earlier { Show, Cancel }                // EarlierForm<Show> and EarlierForm<Cancel>
///     }
/// }
/// ```
///
/// A request or a timer is stored and sent by the name in quotes, which has 1 to 64 of `a-z`, `0-9`, `-` and `_`. So you can rename
/// its type, but not that name. An operator writes a request as `{"cancel": {"reason": "late"}}`, or `{"show": null}`.
///
/// Keep an entry for as long as the store may have such work. Work that no entry takes fails, is reported, and is not lost.
/// Only a cancellation, and the `Ok(())` of an effect, are dropped then.
///
/// The [module](crate::typed) has an example.
#[doc(hidden)]
#[macro_export]
macro_rules! __handlers {
    ($entity:ty {
        $(views { $($view:ident = $view_name:literal),* $(,)? })?
        $(calls { $($call:ident = $call_name:literal),* $(,)? })?
        $(asks { $($ask:ident = $ask_name:literal),* $(,)? })?
        $(messages { $($message:ident = $message_name:literal),* $(,)? })?
        $(replies { $($asked:ty: $question:ty),* $(,)? })?
        $(effects { $($effect:ty),* $(,)? })?
        $(timers { $($timer:ty = $timer_name:literal),* $(,)? })?
        $(earlier { $($earlier:ident),* $(,)? })?
    }) => {
        #[allow(private_interfaces, unused, reason = "which parts are used or public depends on the list")]
        const _: () = {
            use $crate::typed::{self as __typed, __private, __private::serde as __serde};

            $crate::__handlers!(@requests $entity;
                $($($view = $view_name,
                    <$entity as __typed::View<$view>>::Reply, __typed::Never;)*)?
                $($($call = $call_name,
                    <$entity as __typed::Handle<$call>>::Reply, <$entity as __typed::Handle<$call>>::Error;)*)?
                $($($ask = $ask_name,
                    <$entity as __typed::Handle<$ask>>::Reply, <$entity as __typed::Handle<$ask>>::Error;)*)?
                $($($message = $message_name, (), __typed::Never;)*)?
            );
            ::core::assert!(
                __private::are_names(&[$($($timer_name),*)?]),
                "each timer needs its own name, of 1 to 64 of a-z, 0-9, `-` and `_`"
            );

            ::core::assert!(
                __private::are_names(<$entity as __private::Handlers>::EFFECT_NAMES),
                "each effect needs its own name, of 1 to 64 of a-z, 0-9, `-` and `_`"
            );

            $($(impl __typed::Viewable<$view> for $entity {
                fn into_view(
                    result: __private::Result<<Self as __typed::View<$view>>::Reply, __typed::Never>,
                ) -> <Self as __typed::View<$view>>::Reply {
                    let __private::Ok(reply) = result;
                    reply
                }
            })*)?
            $($(impl __typed::Callable<$view> for $entity {})*)?
            $($(impl __typed::Callable<$call> for $entity {})*)?
            $($(impl __typed::Awaits<$asked, $question> for $entity {})*)?
            $($(impl __typed::Runs<$effect> for $entity {})*)?
            $($(impl __typed::Schedules<$timer> for $entity {
                const NAME: &'static str = $timer_name;
            })*)?
            $($(impl __typed::HasEarlierForm<$earlier> for $entity {})*)?

            impl __private::Handlers for $entity {
                type Requests = __Request;
                type Replies = __Reply;

                const NAMES: &'static [&'static str] = __NAMES;
                const EFFECTS: &'static [::core::any::TypeId] = &[$($(::core::any::TypeId::of::<$effect>()),*)?];
                const EFFECT_NAMES: &'static [&'static str] = &[$($(<$effect as $crate::Effect>::NAME),*)?];

                async fn take_request(
                    &mut self,
                    request: __Request,
                    ctx: &mut __typed::Context<'_, Self>,
                ) -> __private::Result<__Reply, __typed::Failure> {
                    __private::Ok(match request {
                        $($(__Request::$view(request) => {
                            __Reply::$view(__private::Ok(<Self as __typed::View<$view>>::view(self, request)))
                        })*)?
                        $($(__Request::$call(request) => {
                            let result = <Self as __typed::Handle<$call>>::handle(self, request, ctx).await;
                            __Reply::$call(__private::ended(ctx, result)?)
                        })*)?
                        $($(__Request::$ask(request) => {
                            __private::check_sender(ctx, $ask_name)?;
                            let result = <Self as __typed::Handle<$ask>>::handle(self, request, ctx).await;
                            __Reply::$ask(__private::ended(ctx, result)?)
                        })*)?
                        $($(__Request::$message(message) => {
                            __private::check_sender(ctx, $message_name)?;
                            <Self as __typed::OnMessage<$message>>::on_message(self, message, ctx).await?;
                            __Reply::$message(__private::Ok(()))
                        })*)?
                    })
                }

                async fn take_reply(
                    &mut self,
                    stored: &__private::StoredReply,
                    ctx: &mut __typed::Context<'_, Self>,
                ) -> __private::Result<(), __typed::Failure> {
                    $($(if let __private::Some(answer) = __private::answer::<Self, $asked, $question>(stored, ctx)? {
                        return <Self as __typed::OnReply<$asked, $question>>::on_reply(self, answer, ctx).await;
                    })*)?
                    $($(if let __private::Some((effect, result)) = stored.of_effect::<$effect>() {
                        return <Self as __typed::OnEffect<$effect>>::on_effect(self, effect, result, ctx).await;
                    })*)?
                    __private::unlisted_reply(stored)
                }

                async fn take_timer(
                    &mut self,
                    timer: __typed::StoredTimer<'_>,
                    ctx: &mut __typed::Context<'_, Self>,
                ) -> __private::Result<(), __typed::Failure> {
                    $($(if timer.name() == $timer_name {
                        return <Self as __typed::OnTimer<$timer>>::on_timer(self, timer.decode()?, ctx).await;
                    })*)?
                    self.take_unlisted_timer(timer, ctx).await
                }

                $crate::__handlers!(@earlier $($($earlier)*)?);
            }
        };
    };

    // Both enums are tagged with the names, so that is what nodes send and the store keeps.
    (@requests $entity:ty; $($request:ident = $name:literal, $reply:ty, $error:ty;)*) => {
        const __NAMES: &[&str] = &[$($name),*];
        ::core::assert!(__private::are_names(__NAMES), "each request needs its own name, of 1 to 64 of a-z, 0-9, `-` and `_`");

        #[derive(__serde::Serialize, __serde::Deserialize)]
        #[serde(crate = "__serde")]
        pub enum __Request {
            $(#[serde(rename = $name)] $request($request),)*
        }

        #[derive(__serde::Serialize, __serde::Deserialize)]
        #[serde(crate = "__serde")]
        pub enum __Reply {
            $(#[serde(rename = $name)] $request(__private::Result<$reply, $error>),)*
        }

        $(impl __typed::Accepts<$request> for $entity {
            const NAME: &'static str = $name;
            type Reply = $reply;
            type Error = $error;

            fn wrap(request: $request) -> __Request {
                __Request::$request(request)
            }

            fn unwrap(request: __Request) -> __private::Option<$request> {
                match request {
                    __Request::$request(request) => __private::Some(request),
                    _ => __private::None,
                }
            }

            fn unwrap_reply(reply: __Reply) -> __private::Option<__private::Result<$reply, $error>> {
                match reply {
                    __Reply::$request(result) => __private::Some(result),
                    _ => __private::None,
                }
            }
        })*
    };

    (@earlier) => {
        type EarlierCall = __typed::Never;
        type EarlierReply = __typed::Never;

        fn from_earlier(call: __typed::Never) -> __Request {
            match call {}
        }
    };

    (@earlier $($request:ident)+) => {
        type EarlierCall = <Self as __typed::Earlier>::Call;
        type EarlierReply = <Self as __typed::Earlier>::Reply;

        const HAS_EARLIER: bool = true;

        fn from_earlier(call: Self::EarlierCall) -> __Request {
            __private::into_request(<Self as __typed::Earlier>::upgrade(call))
        }

        fn to_earlier(request: &__Request) -> __private::Option<Self::EarlierCall> {
            match request {
                $(__Request::$request(request) => __private::Some(<Self as __typed::EarlierForm<$request>>::to_call(request)),)+
                _ => __private::None,
            }
        }

        async fn take_unlisted_timer(
            &mut self,
            timer: __typed::StoredTimer<'_>,
            ctx: &mut __typed::Context<'_, Self>,
        ) -> __private::Result<(), __typed::Failure> {
            <Self as __typed::Earlier>::on_earlier_timer(self, timer, ctx).await
        }

        fn reply_from_earlier(name: &str, reply: Self::EarlierReply) -> __private::Option<__Reply> {
            $(if name == <Self as __typed::Accepts<$request>>::NAME {
                return __private::Some(__Reply::$request(<Self as __typed::EarlierForm<$request>>::from_reply(reply)));
            })+
            __private::None
        }
    };
}

/// What [`handlers!`](crate::typed::handlers) implements for the entity as a whole.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no list of its handlers",
    note = "write `handlers! {{ {Self} {{ calls {{ … }} }} }}`"
)]
#[expect(missing_docs, reason = "only the macro names these items")]
pub trait Handlers: Sized {
    type Requests: Message;
    type Replies: Message;
    type EarlierCall: Message;
    type EarlierReply: Message;

    const NAMES: &'static [&'static str];
    const EFFECTS: &'static [TypeId];
    const EFFECT_NAMES: &'static [&'static str];
    const HAS_EARLIER: bool = false;

    fn take_request(
        &mut self,
        request: Self::Requests,
        ctx: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<Self::Replies, Failure>> + Send;

    fn take_reply(
        &mut self,
        stored: &StoredReply,
        ctx: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    fn take_timer(
        &mut self,
        timer: StoredTimer<'_>,
        ctx: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    fn from_earlier(call: Self::EarlierCall) -> Self::Requests;

    fn to_earlier(_: &Self::Requests) -> Option<Self::EarlierCall> {
        None
    }

    fn take_unlisted_timer(
        &mut self,
        timer: StoredTimer<'_>,
        _: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        std::future::ready(unlisted_timer(timer))
    }

    fn reply_from_earlier(_name: &str, _: Self::EarlierReply) -> Option<Self::Replies> {
        None
    }
}

/// The entity lists `R` as a view, a call, an ask or a message. [`handlers!`](crate::typed::handlers) implements this.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not take `{R}`",
    note = "list `{R}` in the `handlers!` of `{Self}`, under `views`, `calls`, `asks` or `messages`"
)]
pub trait Accepts<R>: Durable {
    /// The name by which the request is stored and sent.
    const NAME: &'static str;
    /// The reply of its handler.
    type Reply: Message;
    /// The error of its handler.
    type Error: Message;

    #[doc(hidden)]
    fn wrap(request: R) -> Self::Requests;
    #[doc(hidden)]
    fn unwrap(request: Self::Requests) -> Option<R>;
    #[doc(hidden)]
    fn unwrap_reply(reply: Self::Replies) -> Option<Result<Self::Reply, Self::Error>>;
}

/// The entity lists `R` under `views` or `calls`.
#[diagnostic::on_unimplemented(
    message = "a client cannot call `{Self}` with `{R}`",
    note = "only `views` and `calls` in the `handlers!` of `{Self}` are for clients; `asks` and `messages` are for entities"
)]
pub trait Callable<R>: Accepts<R> {}

/// The entity lists `R` under `views`.
#[diagnostic::on_unimplemented(
    message = "`{R}` is no view of `{Self}`",
    note = "a handler may only read another entity at once; to change it, use `ask` or `send`"
)]
pub trait Viewable<R>: Callable<R> + View<R> {
    #[doc(hidden)]
    fn into_view(result: Result<<Self as Accepts<R>>::Reply, Self::Error>) -> <Self as View<R>>::Reply;
}

/// The entity lists `T: R` under `replies`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no handler for the reply of `{T}` to `{R}`",
    note = "write `impl OnReply<{T}, {R}> for {Self}`, and list `{T}: {R}` under `replies` in its `handlers!`"
)]
pub trait Awaits<T, R> {}

/// The entity lists `F` under `effects`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no handler for the result of the effect `{F}`",
    note = "write `impl OnEffect<{F}> for {Self}`, and list `{F}` under `effects` in its `handlers!`"
)]
pub trait Runs<F> {}

/// The entity lists `T` under `timers`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no handler for the timer `{T}`",
    note = "write `impl OnTimer<{T}> for {Self}`, and list `{T}` under `timers` in its `handlers!`"
)]
pub trait Schedules<T> {
    /// The name by which the timer is stored.
    const NAME: &'static str;
}

/// The entity lists `R` under `earlier`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no earlier form of `{R}`",
    note = "write `impl EarlierForm<{R}> for {Self}`, and list `{R}` under `earlier` in its `handlers!`"
)]
pub trait HasEarlierForm<R>: Accepts<R> {}

/// The error of a request that may be [sent](Context::send).
#[diagnostic::on_unimplemented(
    message = "this request can be rejected with `{Self}`, and `send` would lose that error",
    note = "use `ask`, and handle the error in `OnReply`"
)]
pub trait CannotReject {}

#[diagnostic::do_not_recommend]
impl CannotReject for Never {}

/// Whether these are valid, and differ from each other.
#[must_use]
pub const fn are_names(mut names: &[&str]) -> bool {
    while let [name, later @ ..] = names {
        let mut others = later;
        while let [other, rest @ ..] = others {
            // Valid names have no capitals, and `==` is not available in a constant.
            if name.eq_ignore_ascii_case(other) {
                return false;
            }
            others = rest;
        }
        if !is_kind(name) {
            return false;
        }
        names = later;
    }
    true
}
