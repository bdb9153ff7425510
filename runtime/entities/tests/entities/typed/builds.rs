//! A chat room moves from the level below to the typed form, in two builds that share a cluster and a store.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use regatta::ClusterNode;
use regatta_entities::store::{OutboxStore, Simulated};
use regatta_entities::typed::{Client, Durable, RequestError, Service};
use regatta_entities::{Entities, HostError};

use crate::entities::world::{LONG, SHARDS, alone, cluster, host, identity, run, until, until_spread};

mod first {
    use std::time::Duration;

    use regatta_entities::{Entity, EntityContext, StoredReply};
    use serde::{Deserialize, Serialize};

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Room {
        lines: Vec<String>,
    }

    /// The reply is the number of lines, or `None` for an empty text.
    #[derive(Serialize, Deserialize)]
    pub(super) enum Call {
        Count,
        Say(String),
        /// Asks the room with this key to say the text, and closes after this time.
        Relay(String, String, Duration),
    }

    impl Entity for Room {
        const KIND: &str = "room";
        type Call = Call;
        type Reply = Option<usize>;

        async fn call(&mut self, call: Call, ctx: &mut EntityContext<'_>) -> Option<usize> {
            match call {
                Call::Count => {}
                Call::Say(text) if text.is_empty() => return None,
                Call::Say(text) => self.lines.push(text),
                Call::Relay(to, text, open_for) => {
                    ctx.ask::<Self>(&to, Call::Say(text));
                    ctx.set_timer("close", open_for);
                }
            }
            // A host with this extension leaves its messages in the store.
            assert!(ctx.sender().is_none() || ctx.extension::<()>().is_none(), "messages must wait");
            Some(self.lines.len())
        }

        async fn reply(&mut self, reply: &StoredReply, _: &mut EntityContext<'_>) {
            self.lines.extend(reply.of::<Self>().map(|(_, count)| format!("relayed: {count:?}")));
        }

        async fn timer(&mut self, _: &str, _: &mut EntityContext<'_>) {
            self.lines.push("closed".to_owned());
        }
    }
}

/// The typed build, which `is_sent` or not in its earlier form.
macro_rules! typed_build {
    ($build:ident, is_sent = $is_sent:literal) => {
        mod $build {
            use std::time::Duration;

            use regatta_entities::typed::*;
            use serde::{Deserialize, Serialize};

            use super::first::Call;

            #[derive(Default, Serialize, Deserialize)]
            pub(super) struct Room {
                lines: Vec<String>,
            }

            impl Durable for Room {
                const KIND: &str = "room";
                type Event = Never;
            }

            handlers! {
                Room {
                    views { Count = "count", Lines = "lines" }
                    calls { Say = "say", Relay = "relay" }
                    replies { Room: Say }
                    timers { Close = "close" }
                    earlier { Count, Say, Relay }
                }
            }

            #[derive(Serialize, Deserialize)]
            pub(super) struct Count;
            /// It is new, and has no earlier form.
            #[derive(Serialize, Deserialize)]
            pub(super) struct Lines;
            #[derive(Serialize, Deserialize)]
            pub(super) struct Say {
                pub(super) text: String,
            }
            #[derive(Debug, PartialEq, Serialize, Deserialize)]
            pub(super) struct Empty;
            #[derive(Serialize, Deserialize)]
            pub(super) struct Relay {
                pub(super) to: String,
                pub(super) text: String,
                pub(super) open_for: Duration,
            }
            #[derive(Serialize, Deserialize)]
            struct Close;

            impl View<Count> for Room {
                type Reply = usize;

                fn view(&self, _: Count) -> usize {
                    self.lines.len()
                }
            }

            impl View<Lines> for Room {
                type Reply = Vec<String>;

                fn view(&self, _: Lines) -> Vec<String> {
                    self.lines.clone()
                }
            }

            impl Handle<Say> for Room {
                type Reply = usize;
                type Error = Empty;

                async fn handle(
                    &mut self,
                    say: Say,
                    _: &mut Context<'_, Self>,
                ) -> Result<usize, Stop<Empty>> {
                    if say.text.is_empty() {
                        return Err(Empty.into());
                    }
                    self.lines.push(say.text);
                    Ok(self.lines.len())
                }
            }

            impl Handle<Relay> for Room {
                type Reply = ();
                type Error = Never;

                async fn handle(
                    &mut self,
                    relay: Relay,
                    ctx: &mut Context<'_, Self>,
                ) -> Result<(), Stop<Never>> {
                    ctx.ask(Self::at(&relay.to), Say { text: relay.text });
                    ctx.set_timer(relay.open_for, Close);
                    Ok(())
                }
            }

            impl OnReply<Self, Say> for Room {
                async fn on_reply(
                    &mut self,
                    said: Answer<Self, Say>,
                    _: &mut Context<'_, Self>,
                ) -> Result<(), Failure> {
                    self.lines.push(format!("relayed: {:?}", said.result.ok()));
                    Ok(())
                }
            }

            impl OnTimer<Close> for Room {
                async fn on_timer(&mut self, _: Close, _: &mut Context<'_, Self>) -> Result<(), Failure> {
                    self.lines.push("closed".to_owned());
                    Ok(())
                }
            }

            impl Earlier for Room {
                type Call = Call;
                type Reply = Option<usize>;
                const IS_SENT: bool = $is_sent;

                fn upgrade(call: Call) -> Upgraded<Self> {
                    match call {
                        Call::Count => Upgraded::new(Count),
                        Call::Say(text) => Upgraded::new(Say { text }),
                        Call::Relay(to, text, open_for) => Upgraded::new(Relay { to, text, open_for }),
                    }
                }
            }

            impl EarlierForm<Count> for Room {
                fn to_call(_: &Count) -> Call {
                    Call::Count
                }

                fn to_reply(result: Result<usize, Never>) -> Option<usize> {
                    result.ok()
                }

                fn from_reply(reply: Option<usize>) -> Result<usize, Never> {
                    Ok(reply.unwrap_or_default())
                }
            }

            impl EarlierForm<Say> for Room {
                fn to_call(say: &Say) -> Call {
                    Call::Say(say.text.clone())
                }

                fn to_reply(result: Result<usize, Empty>) -> Option<usize> {
                    result.ok()
                }

                fn from_reply(reply: Option<usize>) -> Result<usize, Empty> {
                    reply.ok_or(Empty)
                }
            }

            impl EarlierForm<Relay> for Room {
                fn to_call(relay: &Relay) -> Call {
                    Call::Relay(relay.to.clone(), relay.text.clone(), relay.open_for)
                }

                fn to_reply(_: Result<(), Never>) -> Option<usize> {
                    Some(0)
                }

                fn from_reply(_: Option<usize>) -> Result<(), Never> {
                    Ok(())
                }
            }
        }
    };
}

typed_build!(second, is_sent = true);
typed_build!(third, is_sent = false);

async fn host_typed<E: Durable>(node: &ClusterNode, store: &Arc<Simulated>) -> Client {
    let service = Service::new().entity::<E>().settings(|all| all.shards(SHARDS));
    service.host(node, store.clone()).await.expect("the node hosts").with_timeout(LONG)
}

fn first_build(store: &Arc<Simulated>) -> regatta_entities::EntitiesBuilder<first::Room> {
    Entities::builder().shards(SHARDS).store(store.clone()).outbox()
}

#[test]
fn both_builds_call_and_ask_each_other_in_one_cluster() {
    run(async {
        let nodes = cluster(2, &identity()).await;
        let store = Arc::default();
        let (old, new) =
            tokio::join!(host(first_build(&store), &nodes[0]), host_typed::<second::Room>(&nodes[1], &store));
        until_spread(&nodes).await;

        // So many rooms that each build calls and asks both.
        let talk = async |number: u32| {
            let key = number.to_string();
            let room = second::Room::at(&key);
            let say = |text: &str| second::Say { text: text.to_owned() };
            assert_eq!(old.call(&key, first::Call::Say("a".to_owned())).await, Ok(Some(1)));
            assert_eq!(old.call(&key, first::Call::Say(String::new())).await, Ok(None));
            assert_eq!(new.call(room, say("b")).await, Ok(2));
            assert_eq!(new.call(room, say("")).await, Err(RequestError::Rejected(second::Empty)));

            let to = format!("annex of {number}");
            let relay = second::Relay { to: to.clone(), text: "c".to_owned(), open_for: Duration::ZERO };
            assert_eq!(new.call(room, relay).await, Ok(()));
            until(async || new.call(room, second::Count).await == Ok(4)).await;
            assert_eq!(old.call(&to, first::Call::Count).await, Ok(Some(1)));

            let lines = new.call(room, second::Lines).await;
            assert!(matches!(lines, Ok(_) | Err(RequestError::NotDone(_))), "{lines:?}");
            lines.is_ok()
        };
        let is_on_new = join_all((0..24).map(talk)).await;
        assert!(
            is_on_new.contains(&true) && is_on_new.contains(&false),
            "only the new build takes a new request"
        );
    });
}

#[test]
fn the_typed_build_finishes_what_the_earlier_one_has_stored() {
    run(async {
        let store = Arc::<Simulated>::default();
        let node = alone();
        let old = host(first_build(&store).extension(()), &node).await;
        assert_eq!(old.call_once("lobby", "id", first::Call::Say("a".to_owned())).await, Ok(Some(1)));
        let relay = first::Call::Relay("annex".to_owned(), "b".to_owned(), Duration::from_secs(2));
        old.call("lobby", relay).await.expect("a reply");
        node.leave(LONG).await;
        assert_eq!(store.backlog(9).await, Ok(1), "the ask waits");

        let new = host_typed::<third::Room>(&alone(), &store).await;
        let lobby = third::Room::at("lobby");
        assert_eq!(new.call_once(lobby, "id", third::Say { text: "a".to_owned() }).await, Ok(1));
        until(async || new.call(lobby, third::Count).await == Ok(3)).await;

        let mut lines = new.call(lobby, third::Lines).await.expect("a reply");
        lines.sort();
        assert_eq!(lines, ["a", "closed", "relayed: Some(1)"]);
        assert_eq!(new.call(third::Room::at("annex"), third::Lines).await, Ok(vec!["b".to_owned()]));
    });
}

#[test]
fn a_name_that_both_forms_have_is_refused_and_so_are_two_types_of_one_kind() {
    use regatta_entities::typed::{Earlier, EarlierForm, Never, Upgraded, View, handlers};
    use serde::{Deserialize, Serialize};

    #[derive(Default, Serialize, Deserialize)]
    struct Lamp;
    #[derive(Serialize, Deserialize)]
    struct Look;
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Call {
        Look(()),
    }

    impl Durable for Lamp {
        const KIND: &str = "lamp";
        type Event = Never;
    }
    handlers! { Lamp { views { Look = "look" } earlier { Look } } }
    impl View<Look> for Lamp {
        type Reply = ();
        fn view(&self, _: Look) {}
    }
    impl Earlier for Lamp {
        type Call = Call;
        type Reply = ();
        const IS_SENT: bool = true;
        fn upgrade(_: Call) -> Upgraded<Self> {
            Upgraded::new(Look)
        }
    }
    impl EarlierForm<Look> for Lamp {
        fn to_call(_: &Look) -> Call {
            Call::Look(())
        }
        fn to_reply(_: Result<(), Never>) {}
        fn from_reply((): ()) -> Result<(), Never> {
            Ok(())
        }
    }

    run(async {
        let node = alone();
        for (service, mistake) in [
            (Service::new().entity::<Lamp>(), "could be taken for its earlier form"),
            (
                Service::new().entity::<second::Room>().entity::<third::Room>(),
                "two entities have the kind `room`",
            ),
        ] {
            let hosted = service.host(&node, Simulated::default()).await;
            assert!(
                matches!(&hosted, Err(HostError::Declaration(text)) if text.contains(mistake)),
                "{hosted:?}"
            );
        }
    });
}
