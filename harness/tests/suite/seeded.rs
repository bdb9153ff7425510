//! What a file can leave to the seed: the chunks of TCP, the order of tokio's tasks, and the time of a sync.

use std::fs;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta::always;
use regatta_harness::behaviour::{Behaviours, Setup};
use regatta_harness::http::Request;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::sockets::{project, recorded};
use crate::Project;

const PORT: u16 = 7002;
const MESSAGE: &[u8; 12] = b"hello, world";
const MESSAGES: usize = 60;
const CHUNKS: &str = "tcp_chunks = 'seeded'";
const TASKS: &str = "task_order = 'seeded'";

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add_service("seeded", async |setup| {
        let what = setup.text("what").unwrap_or_default().to_owned();
        // In a task of tokio, and not in the service's process.
        let task = tokio::spawn(async move {
            match &*what {
                "http" => http(&setup).await,
                "blocking" => blocking(&setup).await,
                "bulk" => bulk(&setup).await,
                "counter" => counter(&setup).await,
                "timers" => timers().await,
                "syncs" => syncs(&setup).await,
                _ => messages(&setup, &what).await,
            }?;
            setup.record("done", &what);
            io::Result::Ok(())
        });
        timeout(Duration::from_secs(9), task).await??
    });

    behaviours.add("poller", async |inbox, _| {
        for _ in 0..MESSAGES {
            let task = tokio::spawn(async {});
            while !task.is_finished() {
                inbox.context.yield_now().await;
            }
            sleep(Duration::from_millis(3)).await;
        }
    });
}

async fn pair(setup: &Setup) -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind(setup.host().port(0)).await?;
    let dialer = TcpStream::connect(listener.local_addr()?).await?;
    Ok((dialer, listener.accept().await?.0))
}

/// Sends messages a millisecond apart, with this mistake or without any.
async fn messages(setup: &Setup, mistake: &str) -> io::Result<()> {
    let (mut writer, mut reader) = pair(setup).await?;
    let write = async move {
        for _ in 0..MESSAGES {
            let mut parts = [IoSlice::new(&MESSAGE[..4]), IoSlice::new(&MESSAGE[4..])];
            let mut rest = &mut parts[..];
            match mistake {
                "write" => _ = writer.write(MESSAGE).await?,
                "write-vectored" => _ = writer.write_vectored(rest).await?,
                _ => {
                    while !rest.is_empty() {
                        let written = writer.write_vectored(rest).await?;
                        IoSlice::advance_slices(&mut rest, written);
                    }
                }
            }
            sleep(Duration::from_millis(1)).await;
        }
        io::Result::Ok(())
    };
    let read = async {
        for _ in 0..MESSAGES {
            let mut buffer = [0; 100];
            let is_right = match mistake {
                "read" => reader.read(&mut buffer[..MESSAGE.len()]).await? == MESSAGE.len(),
                "merge" => reader.read(&mut buffer).await? <= MESSAGE.len(),
                _ => {
                    reader.read_exact(&mut buffer[..MESSAGE.len()]).await.is_ok()
                        && buffer.starts_with(MESSAGE)
                }
            };
            always!(is_right, "it is right");
        }
        Ok(())
    };
    tokio::try_join!(write, read).map(drop)
}

/// Writes to a socket that blocks, which takes all bytes or none.
async fn blocking(setup: &Setup) -> io::Result<()> {
    let (writer, mut reader) = pair(setup).await?;
    let mut writer = writer.into_std()?;
    writer.set_nonblocking(false)?;
    let write = move || (0..MESSAGES).try_for_each(|_| io::Write::write_all(&mut writer, MESSAGE));
    tokio::task::spawn_blocking(write).await??;
    reader.read_exact(&mut [0; MESSAGES * MESSAGE.len()]).await.map(drop)
}

/// hyper is on both sides, below axum and below the harness's client.
async fn http(setup: &Setup) -> io::Result<()> {
    let listener = TcpListener::bind(setup.host().port(PORT)).await?;
    let server = listener.local_addr()?;
    let routes = axum::Router::new().route("/", axum::routing::post(async |body: String| body));
    tokio::spawn(axum::serve(listener, routes).into_future());

    for length in [0, 1, 100, 5_000, 100_000].repeat(3) {
        let body: String = ('a'..='z').cycle().take(length).collect();
        let response = Request::new("POST", "/").body(body.clone()).send(server).await;
        let answer = response.expect("it answers").text().await.expect("the body is whole");
        always!(answer == body, "it is right");
    }
    Ok(())
}

/// Records how many milliseconds 4 MiB take.
async fn bulk(setup: &Setup) -> io::Result<()> {
    let (mut writer, mut reader) = pair(setup).await?;
    let data = (0..=250).collect::<Vec<u8>>().repeat((4 << 20) / 251);
    let begun = Instant::now();

    let write = async {
        for part in data.chunks(8 << 10) {
            writer.write_all(part).await?;
        }
        writer.shutdown().await
    };
    let mut received = Vec::new();
    tokio::try_join!(write, reader.read_to_end(&mut received))?;
    always!(received == data, "it is right");
    setup.record("ms", &begun.elapsed().as_millis().to_string());
    Ok(())
}

/// The handlers of two connections add to a counter, and release its lock between reading and writing it.
async fn counter(setup: &Setup) -> io::Result<()> {
    let count = Arc::new(Mutex::new(0));
    let mut handlers = JoinSet::new();
    let mut clients = Vec::new();
    for _ in 0..2 {
        let (client, mut server) = pair(setup).await?;
        clients.push(client);
        let count = count.clone();
        handlers.spawn(async move {
            while server.read_u8().await.is_ok() {
                let before = *count.lock().await;
                *count.lock().await = before + 1;
            }
        });
    }

    for _ in 0..MESSAGES {
        for client in &mut clients {
            client.write_u8(1).await?;
        }
        sleep(Duration::from_millis(2)).await;
    }
    drop(clients);
    handlers.join_all().await;
    always!(*count.lock().await == 2 * MESSAGES, "it is right");
    Ok(())
}

/// Assumes that tasks which sleep equally long end in the order of their start.
async fn timers() -> io::Result<()> {
    for _ in 0..10 {
        let mut tasks = JoinSet::new();
        for number in 0..3 {
            tasks.spawn(async move {
                sleep(Duration::from_millis(5)).await;
                number
            });
        }
        always!(tasks.join_all().await == [0, 1, 2], "it is right");
    }
    Ok(())
}

/// Records how many milliseconds each of some syncs takes.
async fn syncs(setup: &Setup) -> io::Result<()> {
    let file = regatta::disk::DataFolder::open(setup.data_path())?.file("log").await?;
    for _ in 0..21 {
        file.append("x").await?;
        let begun = Instant::now();
        file.sync().await?;
        setup.record("ms", &begun.elapsed().as_millis().to_string());
    }
    Ok(())
}

fn with(keys: &str, what: &str) -> Project {
    // A sync takes time only on a node with threads.
    let threads = what == "syncs";
    project(&format!(
        "worlds = ['sim']\n{keys}\nnode = [{{ name = 'n', cluster = false, threads = {threads} }}]\nstep = [{{ sleep = '10s' }}]\n\
         process = [{{ on = 'n', behaviour = 'seeded', args = {{ what = '{what}' }} }}]"
    ))
}

/// The seeds up to 8 with which the service finds that it is wrong. Nothing else may fail.
fn finders(keys: &str, what: &str) -> Vec<u64> {
    let project = with(keys, what);
    let output = project.command("regatta run --seeds 1..9 --json -").output().expect("the suite starts");
    let document: Value = serde_json::from_slice(&output.stdout).expect("it is JSON");
    let runs = document["scenarios"].as_array().expect("a list");
    assert_eq!(runs.len(), 8, "{document}");

    let failed = runs.iter().filter(|run| run["outcome"] != "pass");
    failed
        .inspect(|run| assert!(run["findings"].to_string().contains("it is right"), "{run}"))
        .map(|run| run["seed"].as_u64().expect("a seed"))
        .collect()
}

/// The times that the service records.
fn times_ms(keys: &str, what: &str) -> Vec<u64> {
    let project = with(keys, what);
    project.suite("regatta run --explain --report out", 0);
    recorded(&project, "sim", "ms").iter().map(|ms| ms.parse().expect("a number")).collect()
}

pub(crate) fn seeded_chunks_find_code_that_takes_a_stream_for_messages() {
    for mistake in ["write", "write-vectored", "read", "merge"] {
        with("", mistake).suite("regatta run", 0);
        let finders = finders(CHUNKS, mistake);
        assert!(finders.len() >= 3, "{mistake}: {finders:?}");
    }
}

pub(crate) fn correct_services_pass_and_repeat_with_seeded_chunks_and_tasks() {
    for what in ["none", "http", "blocking"] {
        let project = with(&format!("{CHUNKS}\n{TASKS}"), what);
        project.suite("regatta run --seeds 2..6 --twice", 0);
        project.suite("regatta run --explain --report out", 0);
        assert_eq!(recorded(&project, "sim", "done"), [what]);
    }
}

pub(crate) fn a_process_that_polls_for_a_task_does_not_wait_for_ever_for_a_late_node() {
    let file =
        "node = [{ name = 'n' }]\nprocess = [{ on = 'n', behaviour = 'poller' }]\nstep = [{ sleep = '1s' }]";
    project(&format!("worlds = ['sim']\ntimeout = '5s'\n{TASKS}\n{file}"))
        .suite("regatta run --seeds 1..9", 0);
}

pub(crate) fn a_large_transfer_stays_whole_and_fast_with_seeded_chunks() {
    let whole = times_ms("", "bulk");
    let seeded = times_ms(CHUNKS, "bulk");
    // A pause of a millisecond for each short write would add hundreds.
    assert!(seeded[0] <= whole[0] + 8, "{seeded:?} against {whole:?}");
}

pub(crate) fn seeded_tasks_find_races_that_first_in_first_out_never_does() {
    for race in ["counter", "timers"] {
        assert_eq!(finders("", race), [0; 0], "{race}");
        let seeded = finders(TASKS, race);
        assert!(!seeded.is_empty(), "{race}");
        assert_eq!(finders(TASKS, race), seeded, "{race}");
    }
}

pub(crate) fn shrink_keeps_only_the_seeded_choice_that_a_failure_needs() {
    let keys = format!("{CHUNKS}\n{TASKS}\ndisk_latency = '50ms'");
    let project = with(&keys, "write");
    let seed = finders(&keys, "write")[0];
    project.suite(&format!("regatta shrink scenarios/a/it.toml --seed {seed} --out small.toml"), 0);

    let small = fs::read_to_string(project.0.path().join("small.toml")).expect("it is written");
    let kept = ["tcp_chunks", "task_order", "disk_latency"].map(|key| small.contains(key));
    assert_eq!(kept, [true, false, false], "{small}");
}

pub(crate) fn the_latency_of_the_disk_follows_the_file() {
    assert_eq!(times_ms("disk_latency = '10ms'", "syncs"), times_ms("", "syncs"));
    for (latency, expected_ms) in [("1ms", 1..=1), ("100ms", 20..=100)] {
        let mut times = times_ms(&format!("disk_latency = '{latency}'"), "syncs");
        times.sort_unstable();
        assert!(expected_ms.contains(&times[times.len() / 2]), "{latency}: {times:?}");
    }

    for wrong in ["0s", "500us", "11s"] {
        let text = with(&format!("disk_latency = '{wrong}'"), "syncs").suite("regatta check", 65);
        assert!(text.contains("`disk_latency` must be from 1ms to 10s"), "{text}");
    }
}
