//! The suite. Each file in `scenarios` is a test, and names the code that is registered here.

use std::process::ExitCode;

use regatta_harness::behaviour::{Behaviours, Client, Failure, Random};
use regatta_harness::http::Request;

/// The port on which the service listens, at 0.0.0.0 or at `setup.host().ip`.
const PORT: u16 = 3000;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    // Your entry function. It is called whenever its machine starts, also after a crash.
    // If it is not async, as with `#[actix_web::main]`, use `add_program` instead.
    behaviours.add_main("service", |_setup| my_service::run());
    behaviours.add_workload("visitor", visit);

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}

/// Sends each request once. The visit is answered only if every request gets a status below 500.
async fn visit(client: Client, mut random: Random) -> Result<(), Failure> {
    // Only the routes that you list here are tested.
    let mut requests = [
        Request::new("GET", "/"),
        // Request::new("PUT", format!("/items/{}", random.below(5))).json(&"tea"),
    ];
    random.shuffle(&mut requests);

    let server = client.setup.hosts("server")[0].port(PORT);
    for request in requests {
        let response = request.send(server).await?;
        let status = response.status();
        response.bytes().await?;
        if status >= 500 {
            return Err(Failure::Unknown(format!("status {status} for {request:?}")));
        }
    }
    Ok(())
}
