//! A chat room whose earlier build had requests without names. The work that this build has stored is in `tests/released`.

use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use regatta_entities::HostError;
use regatta_entities::store::Simulated;
use regatta_entities::transfer::import;
use regatta_entities::typed::{
    Answer, Context, Durable, Earlier, EarlierForm, Failure, Handle, Never, OnReply, RequestError, Service,
    Stop, StoredTimer, Upgraded, View, handlers,
};
use serde::{Deserialize, Serialize};

use crate::entities::released::soon_after;
use crate::entities::world::{LONG, alone, bind, identity, run};

#[test]
fn the_typed_build_finishes_what_the_earlier_one_has_stored() {
    run(async {
        let store = Arc::<Simulated>::default();
        import(&store, Room::KIND, None, Cursor::new(EXPORT)).await.expect("it is imported");
        let node = bind("n0", soon_after(WRITTEN_AT), &identity(), 1);
        let service = Service::new().settings_of::<Room>(|it| it.shards(2));
        let client = service.host(&node, store).await.expect("the node hosts").with_timeout(LONG);

        let say = async |id, text: &str| {
            client.call_once(Room::at("lobby"), id, Say { text: text.to_owned() }).await
        };
        assert_eq!(say("id", "a").await, Ok(1));
        assert_eq!(say("empty", "").await, Err(RequestError::Rejected(Empty)));

        for (key, expected) in [
            // Its ask waits, and so does its timer.
            ("lobby", &["a", "closed", "relayed: Some(1)"][..]),
            ("annex", &["b"]),
            // Two replies wait for it, of which one stands for a rejection.
            ("hall", &["closed", "relayed: None", "relayed: Some(1)"]),
        ] {
            let room = client.wait_until(Room::at(key), |room| room.lines.len() >= expected.len()).await;
            let mut lines = room.expect("its work is done").lines;
            lines.sort();
            assert_eq!(lines, expected, "{key}");
        }
    });
}

#[test]
fn a_name_that_both_forms_have_is_refused_and_so_are_two_types_of_one_kind() {
    run(async {
        let node = alone();
        for (service, mistake) in [
            (Service::new().entity::<Lamp>(), "could be taken for its earlier form"),
            (Service::new().entity::<Room>().entity::<Namesake>(), "two entities have the kind `room`"),
        ] {
            let hosted = service.host(&node, Simulated::default()).await;
            assert!(
                matches!(&hosted, Err(HostError::Declaration(text)) if text.contains(mistake)),
                "{hosted:?}"
            );
        }
    });
}

#[derive(Default, Serialize, Deserialize)]
struct Room {
    lines: Vec<String>,
}

impl Durable for Room {
    const KIND: &str = "room";
    type Event = Never;
}

handlers! {
    Room {
        calls { Say = "say" }
        replies { Room: Say }
        earlier { Say }
    }
}

#[derive(Serialize, Deserialize)]
struct Say {
    text: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Empty;

impl Handle<Say> for Room {
    type Reply = usize;
    type Error = Empty;

    async fn handle(&mut self, say: Say, _: &mut Context<'_, Self>) -> Result<usize, Stop<Empty>> {
        if say.text.is_empty() {
            return Err(Empty.into());
        }
        self.lines.push(say.text);
        Ok(self.lines.len())
    }
}

impl OnReply<Self, Say> for Room {
    async fn on_reply(&mut self, said: Answer<Self, Say>, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.lines.push(format!("relayed: {:?}", said.result.ok()));
        Ok(())
    }
}

/// The one request of the earlier build that it has stored. The reply is the number of lines, or `None` for an empty text.
#[derive(Serialize, Deserialize)]
enum Call {
    Say(String),
}

impl Earlier for Room {
    type Call = Call;
    type Reply = Option<usize>;

    fn upgrade(Call::Say(text): Call) -> Upgraded<Self> {
        Upgraded::new(Say { text })
    }

    async fn on_earlier_timer(
        &mut self,
        timer: StoredTimer<'_>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        assert_eq!((timer.name(), timer.decode()), ("close", Ok(())));
        self.lines.push("closed".to_owned());
        Ok(())
    }
}

impl EarlierForm<Say> for Room {
    fn to_call(say: &Say) -> Call {
        Call::Say(say.text.clone())
    }

    fn from_reply(reply: Option<usize>) -> Result<usize, Empty> {
        reply.ok_or(Empty)
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Lamp;

#[derive(Serialize, Deserialize)]
struct Look;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum LampCall {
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
    type Call = LampCall;
    type Reply = ();

    fn upgrade(_: LampCall) -> Upgraded<Self> {
        Upgraded::new(Look)
    }
}

impl EarlierForm<Look> for Lamp {
    fn to_call(_: &Look) -> LampCall {
        LampCall::Look(())
    }

    fn from_reply((): ()) -> Result<(), Never> {
        Ok(())
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Namesake;

impl Durable for Namesake {
    const KIND: &str = "room";
    type Event = Never;
}

handlers! { Namesake {} }

const EXPORT: &str = include_str!("../../released/entity-trait/room.jsonl");
/// Since 1970.
const WRITTEN_AT: Duration = Duration::from_secs(1_799_406_495);
