//! What a first suite is made of: a service that was `main`, and a client that keeps its connection.

use std::io;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use regatta_harness::behaviour::{Behaviours, Client, Failure, Random, Setup};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use crate::Project;

const PORT: u16 = 7002;
/// The server answers this request of each connection only after its client has given up.
const LATE: u64 = 3;

/// For each answered operation: the client, its count of its operations, and the server's count of the connection's requests.
#[derive(Default)]
struct Answers(Mutex<Vec<(String, u64, u64)>>);

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add_main("request-counter", count_requests);
    behaviours.add_workload("keeper", ask);
    behaviours.add_audit("connections-are-kept", async |setup| {
        // The third operation has timed out, so the fourth has a new connection. After the crash, both counts begin again.
        let one_start = [(1, 1), (2, 2), (4, 1), (5, 2)];
        let mut answers = setup.shared::<Answers>().0.lock().clone();
        answers.sort_by(|one, other| one.0.cmp(&other.0));
        let counts: Vec<_> = answers.iter().map(|(_, operation, request)| (*operation, *request)).collect();
        if counts == one_start.repeat(4) { Ok(()) } else { Err(format!("{answers:?}")) }
    });

    behaviours.add_main("plain-main", async |_| {});
    behaviours.add_main("happy-main", async |_| io::Result::Ok(ExitCode::SUCCESS));
    behaviours.add_main("exiting-main", async |_| ExitCode::FAILURE);
    behaviours.add_main("failing-main", async |_| Err::<(), _>("the port is taken"));
}

async fn count_requests(setup: Setup) -> io::Result<()> {
    let listener = TcpListener::bind(setup.host().port(PORT)).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        tokio::spawn(async move {
            for request in 1.. {
                stream.read_u8().await?;
                if request == LATE {
                    sleep(Duration::from_millis(300)).await;
                }
                stream.write_u64(request).await?;
            }
            io::Result::Ok(())
        });
    }
}

async fn ask(client: Client, _: Random) -> Result<(), Failure> {
    let operation = client.state.get_or_insert_with(Arc::<AtomicU64>::default).fetch_add(1, Relaxed) + 1;
    let mut stream = match client.state.take::<TcpStream>() {
        Some(stream) => stream,
        None => TcpStream::connect(("server", PORT)).await?,
    };
    stream.write_u8(0).await?;
    let request = stream.read_u64().await?;
    client.state.put(stream);

    client.setup.shared::<Answers>().0.lock().push((client.setup.label.clone(), operation, request));
    Ok(())
}

pub(crate) fn a_client_keeps_its_connection_until_an_operation_times_out_or_its_node_crashes() {
    let project = Project::with_text(
        "worlds = ['sim']\n\
         node = [{ name = 'server', cluster = false }, { name = 'client', cluster = false }]\n\
         process = [{ on = 'server', behaviour = 'request-counter' },\n\
                    { on = 'client', behaviour = 'keeper', count = 2, args = { count = 5, timeout_ms = 200 } }]\n\
         step = [{ sleep = '2s' }, { fault = { crash = 'client', hold = '1s' } }, { sleep = '4s' }]\n\
         expect = [{ id = 'kept', history = 'connections-are-kept' }]",
    );
    project.suite("regatta run", 0);
}

pub(crate) fn a_main_fails_its_run_with_an_error_or_an_exit_code() {
    for (behaviour, code, words) in [
        ("plain-main", 0, "pass"),
        ("happy-main", 0, "pass"),
        ("exiting-main", 1, "it has returned ExitCode"),
        ("failing-main", 1, "the port is taken"),
    ] {
        let project = Project::with_text(&format!(
            "worlds = ['sim']\nnode = [{{ name = 'n' }}]\nprocess = [{{ on = 'n', behaviour = '{behaviour}' }}]\n\
             step = [{{ sleep = '1s' }}]"
        ));
        let output = project.suite("regatta run", code);
        assert!(output.contains(words), "{behaviour}: {output}");
    }
}
