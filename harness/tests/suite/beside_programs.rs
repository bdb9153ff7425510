//! Linked services in the same simulation as unmodified programs.

use std::error::Error;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_harness::behaviour::{Behaviours, Setup};
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, NoTls};

use crate::suite::reach::witness::ARGUMENT;
use crate::{Project, ended};

/// The rows whose commit PostgreSQL has acknowledged.
#[derive(Default)]
struct Committed(Mutex<Vec<i32>>);

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add_service("bookkeeper", keep_books);
    behaviours
        .add_audit("no-row-is-lost", async |setup| audit(&setup).await.map_err(|error| error.to_string()));
}

async fn keep_books(setup: Setup) -> std::io::Result<()> {
    let mut rows = 0..;
    loop {
        // A power cut sends no reset, so only a timeout ends such a connection.
        let _database_is_down = timeout(Duration::from_secs(1), insert(&setup, &mut rows)).await;
        sleep(Duration::from_millis(50)).await;
    }
}

async fn connect() -> Result<Client, tokio_postgres::Error> {
    let (client, connection) = tokio_postgres::connect("host=db user=postgres", NoTls).await?;
    tokio::spawn(connection);
    client.batch_execute("CREATE TABLE IF NOT EXISTS entries (id integer PRIMARY KEY)").await?;
    Ok(client)
}

async fn insert(setup: &Setup, rows: impl Iterator<Item = i32>) -> Result<(), tokio_postgres::Error> {
    let client = connect().await?;
    for row in rows {
        client.execute("INSERT INTO entries VALUES ($1)", &[&row]).await?;
        setup.shared::<Committed>().0.lock().push(row);
        sleep(Duration::from_millis(30)).await;
    }
    Ok(())
}

async fn audit(setup: &Setup) -> Result<(), Box<dyn Error>> {
    let committed = setup.shared::<Committed>().0.lock().clone();
    let found = connect().await?.query("SELECT id FROM entries WHERE id = ANY($1)", &[&committed]).await?;
    match committed.len() - found.len() {
        _ if committed.len() < 20 => Err("the service has hardly worked".into()),
        0 => Ok(()),
        lost => Err(format!("{lost} committed rows are lost").into()),
    }
}

pub(crate) fn a_linked_service_hears_a_program_and_loses_power_with_another() {
    let program = std::env::current_exe().expect("this program");
    let project = Project::with_text(&format!(
        "worlds = ['sim']
         node = [{{ name = 'a', cluster = false, threads = true }}, {{ name = 'b' }}]
         process = [{{ on = 'a', behaviour = 'witness-threads' }}, {{ on = 'a', command = ['sleep', '600'] }},
                    {{ on = 'b', label = 'it', command = [{program:?}, '{ARGUMENT}', '{{{{ip}}}}', '{{{{a.ip}}}}'] }}]
         step = [{{ fault = {{ power-cut = 'a', hold = '10ms', during_write = 'log' }} }},
                 {{ await = \"'restarted' in nodes[0].states && 'heard' in nodes[0].states\" }}]"
    ));
    project.suite("regatta run --twice", 0);
}

/// `SEEDS` can name more seeds, as in `0..50`.
pub(crate) fn a_linked_service_on_real_postgresql_replays_with_power_cuts() {
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| "0..3".to_owned());
    for (synchronous, seeds, code, wanted) in
        [("on", &*seeds, 0, "pass"), ("off", "0..1", 1, "committed rows are lost")]
    {
        let project = Project::with_text(&format!(
            "worlds = ['sim']
             calm = '30s'
             node = [{{ name = 'db' }}, {{ name = 'app', cluster = false }}]
             nemesis = [{{ strikes = [{{ at = '1500ms', power-cut = 'db', hold = '10ms' }},
                                      {{ at = '5s', power-cut = 'db', hold = '10ms', during_write = '*' }}] }}]
             step = [{{ sleep = '8s' }}]
             expect = [{{ id = 'durable', history = 'no-row-is-lost' }}]

             [[process]]
             on = 'db'
             files.access = 'host all all all trust'
             setup = ['initdb', '--pgdata=pg', '--username=postgres', '--no-sync']
             command = ['postgres', '-D', 'pg', '-h', '*', '-k', '', '--hba_file=access', '--synchronous_commit={synchronous}',
                        '--recovery_init_sync_method=syncfs']
             ready = {{ command = ['pg_isready', '--host=localhost', '--username=postgres'] }}

             [[process]]
             on = 'app'
             behaviour = 'bookkeeper'"
        ));

        // The first of these runs finds the cache empty.
        let mut command = project.command(&format!("regatta run --twice --seeds {seeds}"));
        let report = ended(command.env("XDG_CACHE_HOME", project.0.path()), code);
        assert!(report.contains(wanted), "{report}");
    }
}
