//! Programs that must not compile, and the first thing that the compiler says of each.
//!
//! They are compiled against the library of this build. A crate such as `trybuild` would build all dependencies again.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// A correct program. Each mistake replaces one text in it.
const PROGRAM: &str = r#"
    use regatta_entities::typed::*;
    use regatta_entities::typed::__private::serde;
    use regatta_entities::{Effect, EffectError};

    macro_rules! values {
        ($($name:ident)*) => {$(
            #[derive(Default, serde::Serialize, serde::Deserialize)]
            #[serde(crate = "serde")]
            pub struct $name;
        )*};
    }
    values!(Seat Ticket Show Hold Taken MarkPaid Release Charge Expire Sold Other);

    impl Durable for Seat { const KIND: &str = "seat"; type Event = Sold; }
    impl Durable for Ticket { const KIND: &str = "ticket"; type Event = Never; }
    impl Effect for Charge { const NAME: &str = "charge"; type Output = (); }

    handlers! { Seat { views { Show = "show" } calls { Hold = "hold" } asks { MarkPaid = "mark-paid" } messages { Release = "release" } } }
    handlers! { Ticket { replies { Seat: MarkPaid } effects { Charge } timers { Expire = "expire" } } }

    impl View<Show> for Seat { type Reply = bool; fn view(&self, _: Show) -> bool { true } }
    impl Handle<Hold> for Seat {
        type Reply = u32; type Error = Taken;
        async fn handle(&mut self, _: Hold, ctx: &mut Context<'_, Self>) -> Result<u32, Stop<Taken>> { ctx.emit(Sold); Ok(1) }
    }
    impl Handle<MarkPaid> for Seat {
        type Reply = (); type Error = Taken;
        async fn handle(&mut self, _: MarkPaid, _: &mut Context<'_, Self>) -> Result<(), Stop<Taken>> { Ok(()) }
    }
    impl OnMessage<Release> for Seat { async fn on_message(&mut self, _: Release, _: &mut Context<'_, Self>) -> Result<(), Failure> { Ok(()) } }
    impl OnReply<Seat, MarkPaid> for Ticket { async fn on_reply(&mut self, _: Answer<Seat, MarkPaid>, _: &mut Context<'_, Self>) -> Result<(), Failure> { Ok(()) } }
    impl OnEffect<Charge> for Ticket { async fn on_effect(&mut self, _: Charge, _: Result<(), EffectError>, _: &mut Context<'_, Self>) -> Result<(), Failure> { Ok(()) } }
    impl OnTimer<Expire> for Ticket { async fn on_timer(&mut self, _: Expire, _: &mut Context<'_, Self>) -> Result<(), Failure> { Ok(()) } }

    pub async fn in_a_ticket(ctx: &mut Context<'_, Ticket>) {
        ctx.ask(Seat::at("a1"), MarkPaid);
        ctx.send(Seat::at("a1"), Release);
        ctx.effect(Charge);
        ctx.set_timer(std::time::Duration::ZERO, Expire);
        let _ = ctx.view(Seat::at("a1"), Show).await;
    }

    pub async fn in_a_client(client: Client) -> Option<u32> {
        client.call(Seat::at("a1"), Hold).await.ok()
    }
"#;

#[test]
fn the_program_compiles_without_a_mistake() {
    assert_eq!(errors(PROGRAM), "");

    let names = "pub struct Err; pub struct Some; pub mod __serde {} handlers! { Seat";
    let with_own_names = PROGRAM.replace("handlers! { Seat", names);
    assert_eq!(errors(&with_own_names), "");
}

#[test]
fn a_use_without_a_handler_names_the_handler() {
    says("replies { Seat: MarkPaid }", "", "`Ticket` has no handler for the reply of `Seat` to `MarkPaid`");
    says(
        "ctx.ask(Seat::at(\"a1\"), MarkPaid)",
        "ctx.ask(Seat::at(\"a1\"), Hold)",
        "for the reply of `Seat` to `Hold`",
    );
    says("effects { Charge }", "", "`Ticket` has no handler for the result of the effect `Charge`");
    says(r#"timers { Expire = "expire" }"#, "", "`Ticket` has no handler for the timer `Expire`");
    says(r#""a1"), Release)"#, r#""a1"), Other)"#, "`Seat` does not take `Other`");
}

#[test]
fn an_entry_without_a_handler_names_the_handler() {
    says(
        "impl OnReply<",
        "#[cfg(false)] impl OnReply<",
        "`Ticket` lists the reply of `Seat` to `MarkPaid`, but has no handler",
    );
    says(
        "impl OnEffect<",
        "#[cfg(false)] impl OnEffect<",
        "`Ticket` lists the effect `Charge`, but has no handler",
    );
    says(
        "impl OnTimer<",
        "#[cfg(false)] impl OnTimer<",
        "`Ticket` lists the timer `Expire`, but has no handler",
    );
    says(
        "impl OnMessage<",
        "#[cfg(false)] impl OnMessage<",
        "`Seat` lists the message `Release`, but has no handler",
    );
    says(
        "impl Handle<Hold>",
        "#[cfg(false)] impl Handle<Hold>",
        "`Seat` lists the request `Hold`, but has no handler",
    );
    says("handlers! { Ticket", "#[cfg(false)] handlers! { Ticket", "`Ticket` has no list of its handlers");
}

#[test]
fn a_request_cannot_go_the_wrong_way() {
    says("Hold).await.ok()", "MarkPaid).await.ok(); None", "a client cannot call `Seat` with `MarkPaid`");
    says(
        "ctx.ask(",
        "ctx.send(",
        "this request can be rejected with `Taken`, and `send` would lose that error",
    );
    says("Show).await", "Hold).await", "`Hold` is no view of `Seat`");
}

#[test]
fn a_reply_and_an_event_have_their_types() {
    says("Hold).await.ok()", "Show).await.ok()", "expected `Option<u32>`, found `Option<bool>`");
    says("ctx.emit(Sold)", "ctx.emit(Other)", "expected `Sold`, found `Other`");
}

#[test]
fn a_name_is_valid_and_used_once() {
    says(r#""release""#, r#""hold""#, "each request needs its own name");
    says(r#""expire""#, r#""Expire""#, "each timer needs its own name, of 1 to 64 of a-z");
}

#[track_caller]
fn says(right: &str, wrong: &str, message: &str) {
    assert_eq!(PROGRAM.matches(right).count(), 1, "{right}");
    let errors = errors(&PROGRAM.replace(right, wrong));
    assert!(errors.lines().next().is_some_and(|first| first.contains(message)), "for `{wrong}`:\n{errors}");
}

/// One line for each error.
fn errors(program: &str) -> String {
    let library = library();
    let folder = tempfile::tempdir().expect("a folder");
    let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or("rustc".into()));
    rustc.args([
        "-",
        "--edition=2024",
        "--crate-type=lib",
        "--emit=metadata",
        "--error-format=short",
        "-Awarnings",
    ]);
    rustc.arg("--out-dir").arg(folder.path());
    rustc.arg("-L").arg(library.parent().expect("it is in a folder"));
    rustc.arg("--extern").arg(format!("regatta_entities={}", library.display()));

    let mut child = rustc.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("rustc is installed");
    child.stdin.take().expect("it is piped").write_all(program.as_bytes()).expect("it reads");
    String::from_utf8_lossy(&child.wait_with_output().expect("it ends").stderr).into_owned()
}

/// Builds with other features lie beside it, and may be of an earlier source. The latest is of the present one.
fn library() -> PathBuf {
    let this = std::env::current_exe().expect("this is a program");
    let files = this.parent().expect("it is in a folder").read_dir().expect("a folder").flatten();
    let is_library = |name: &str| name.starts_with("libregatta_entities-") && name.ends_with(".rlib");
    let libraries = files.filter(|file| file.file_name().to_str().is_some_and(is_library));
    libraries
        .max_by_key(|file| file.metadata().and_then(|it| it.modified()).ok())
        .expect("it is built")
        .path()
}
