//! Erlang/OTP: processes, names and distribution, over TCP (the default) or mutual TLS 1.3 (like Regatta).
//!
//! `workload.erl` is a translation of `workload.rs`. Each node is an `erl` process with as many schedulers as the other systems
//! have workers, so Erlang supports only the layouts with two processes, and one connection. Both nodes end with the trial,
//! and no daemon (`epmd`) is started.
//!
//! A large message is a pair of its number and a binary that all messages share, so that the number does not cause a
//! copy.

mod tls;

use std::io::{self, Read};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::busy::{self, Body, Timeline};
use crate::layout::Layout;
use crate::network::Network;
use crate::pem::FAR_HOST;
use crate::process;
use crate::trial::{self, Outcome, Probe, Trial};
use crate::workload::{self, Failure, Features};

/// The relay for the lossy path works for UDP only, and the handshake is not measured.
pub(crate) const FEATURES: Features = Features { spawn: true, bulk: true, calls: true, ..Features::MESSAGES };
/// The layouts with one node per process.
pub(crate) const LAYOUTS: &[Layout] =
    &[Layout::TwoProcesses, Layout::TwoProcesses1w, Layout::TwoProcessesMtu1500, Layout::TwoProcessesShaped];

const WORKLOAD: &str = include_str!("workload.erl");
const NEAR: &str = "near@localhost";

/// Lines in the error of a node that fails.
const ERROR_LINES: usize = 3;

/// Whether `erl` and its compiler are installed.
pub(crate) fn installed() -> bool {
    let found = |program: &str| {
        let version =
            Command::new(program).arg("--help").stdout(Stdio::null()).stderr(Stdio::null()).status();
        version.is_ok()
    };
    found("erlc") && found("erl")
}

/// The version that `erl` reports.
pub(crate) fn version() -> Option<String> {
    let code =
        "io:format(\"~s, erts ~s\", [erlang:system_info(otp_release), erlang:system_info(version)]), halt().";
    let output = Command::new("erl").args(["-noinput", "-eval", code]).output().ok()?;
    output.status.success().then(|| format!("Erlang/OTP {}", String::from_utf8_lossy(&output.stdout)))
}

/// Runs the trial over TCP or TLS.
pub(crate) fn run<const TLS: bool>(trial: &Trial) -> Result<Outcome, Failure> {
    let folder = tempfile::tempdir()?;
    compile(folder.path())?;

    let network = Network::enter(trial.layout)?;
    let far_name = format!("far@{FAR_HOST}");
    let far_address = format!("{{{}}}", network.far.to_string().replace('.', ","));
    // The nodes find the far host in this file, and ask no name server.
    let hosts = format!("{{host, {far_address}, [\"{FAR_HOST}\"]}}.\n{{lookup, [file]}}.\n");
    std::fs::write(folder.path().join("inetrc"), hosts)?;

    // With a given port, the nodes find each other without the daemon. It is free again after the statement.
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
    let node = |name: &str| -> Result<Command, Failure> {
        let mut erl = Command::new("erl");
        process::tie(&mut erl);
        erl.current_dir(folder.path())
            .env("PEERS_NEAR", NEAR)
            .env("ERL_INETRC", "./inetrc")
            .stdin(Stdio::null());
        erl.args(["-noinput", "-sname", name, "-setcookie", "peers", "-start_epmd", "false"]);
        erl.args(["-erl_epmd_port", &port.to_string()]);
        let schedulers = if trial.layout == Layout::TwoProcesses1w { "1:1" } else { "2:2" };
        erl.args(["+S", schedulers]);
        if TLS {
            erl.args(tls::arguments(folder.path(), name)?);
        }
        Ok(erl)
    };

    let mut far = node(&far_name)?;
    far.args(["-kernel", "inet_dist_use_interface", &far_address, "-s", "workload", "far"]);
    // From here on the command owns the network, and keeps it until the trial ends.
    // SAFETY: the closure makes at most one system call; it takes no lock and allocates nothing.
    unsafe { far.pre_exec(move || network.move_to_far_end()) };
    let _far = Killed(far.stdout(Stdio::null()).spawn()?);

    let call = format!(
        "workload:near(['{far_name}', {}, {}, {}, {}])",
        probe(trial.probe)?,
        trial.probe.in_flight(),
        trial.warm_up.as_millis(),
        trial.window.as_millis(),
    );
    let mut near = node(NEAR)?;
    let mut near =
        Killed(near.args(["-dist_listen", "false", "-eval", &call]).stdout(Stdio::piped()).spawn()?);
    process::end_with_stdin();
    let mut text = String::new();
    near.0.stdout.take().expect("stdout is piped").read_to_string(&mut text)?;
    let status = near.0.wait()?;
    if !status.success() {
        let first: Vec<&str> = text.lines().take(ERROR_LINES).collect();
        return Err(Failure::Process(format!("the near node ended with {status}: {}", first.join(" "))));
    }
    Figures::read(&text)?.outcome(trial)
}

fn compile(folder: &Path) -> Result<(), Failure> {
    std::fs::write(folder.join("workload.erl"), WORKLOAD)?;
    let compiled = Command::new("erlc").current_dir(folder).arg("workload.erl").output();
    let compiled =
        compiled.map_err(|error| Failure::system("start erlc (is Erlang/OTP installed?)", error))?;
    match compiled.status.success() {
        true => Ok(()),
        false => Err(Failure::system("compile the workload", String::from_utf8_lossy(&compiled.stdout))),
    }
}

fn probe(probe: Probe) -> Result<String, Failure> {
    Ok(match probe {
        Probe::RoundTrip => "round_trip".into(),
        Probe::Saturation(_) => "saturation".into(),
        Probe::Flood => "flood".into(),
        Probe::Bulk => "bulk".into(),
        Probe::Spawn => "spawn".into(),
        Probe::Call => "call".into(),
        Probe::Calls => "calls".into(),
        Probe::Busy(body) => {
            let batch = body.batch().map_or("endless".into(), |batch| batch.to_string());
            format!("{{busy, {}, {batch}, {}}}", body.bytes(), busy::PATIENCE.as_millis())
        }
        Probe::Loss | Probe::Handshake => {
            return Err(Failure::system("choose a workload", "Erlang does not support it"));
        }
    })
}

/// A node that is killed when this is dropped.
struct Killed(Child);

impl Drop for Killed {
    fn drop(&mut self) {
        // An error means that it has just ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The output of the near node: lines with a name and a value.
struct Figures<'a>(Vec<(&'a str, u64)>);

impl<'a> Figures<'a> {
    fn read(text: &'a str) -> Result<Self, Failure> {
        let line = |line: &'a str| {
            let (name, value) = line.split_once(' ')?;
            Some((name, value.parse().ok()?))
        };
        let all: Option<Vec<_>> = text.lines().map(line).collect();
        let unreadable = || io::Error::new(io::ErrorKind::InvalidData, format!("no figures: {text}"));
        Ok(Self(all.ok_or_else(unreadable)?))
    }

    fn get(&self, name: &'static str) -> Result<f64, Failure> {
        let found = self.0.iter().find(|(one, _)| *one == name);
        found.map(|(_, value)| *value as f64).ok_or_else(|| Failure::system("read a figure", name))
    }

    /// All values of `name`, in their order.
    fn all(&self, name: &str) -> Vec<u64> {
        self.0.iter().filter(|(one, _)| *one == name).map(|(_, value)| *value).collect()
    }

    fn busy(&self, trial: &Trial, body: Body, flood_per_s: f64) -> Result<Outcome, Failure> {
        let timeline = Timeline {
            sent_ns: self.all("sent_ns"),
            answered_ns: self.all("answered_ns"),
            end_ns: self.get("end_ns")? as u64,
        };
        let cores = self.get("cpu_ns")? / self.get("end_ns")? + self.get("far_cpu_ns")? / self.get("ns")?;
        timeline.outcome(trial.warm_up, body, flood_per_s, cores)
    }

    fn outcome(&self, trial: &Trial) -> Result<Outcome, Failure> {
        let probe = trial.probe;
        let seconds = self.get("ns")? / Duration::from_secs(1).as_nanos() as f64;
        let each = |name| self.get(name).map(|count| count / seconds);
        Ok(match probe {
            Probe::RoundTrip | Probe::Spawn | Probe::Call => {
                let mut times = workload::nanoseconds();
                for ns in self.all("sample") {
                    times.saturating_record(ns);
                }
                let name = match probe {
                    Probe::Spawn => "spawn",
                    Probe::Call => "call",
                    _ => "rtt",
                };
                let cpu = Duration::from_nanos((self.get("cpu_ns")? + self.get("far_cpu_ns")?) as u64);
                let mut outcome = trial::latency(name, &times, cpu)?;
                if probe == Probe::RoundTrip {
                    outcome.insert("rtt_near_cpu_cores".into(), self.get("cpu_ns")? / self.get("ns")?);
                }
                outcome
            }
            Probe::Bulk => [("bulk_mib_per_s".into(), each("received")?)].into(),
            Probe::Flood => {
                let lost = (self.get("sent")? - self.get("arrived")?).max(0.0) / self.get("sent")?;
                [
                    ("flood_msgs_per_s".into(), each("received")?),
                    ("out_of_order".into(), self.get("late")? / self.get("received")?),
                    ("flood_backlog_msgs".into(), self.get("backlog")?),
                    ("flood_lost".into(), lost),
                    ("flood_rss_peak_mib".into(), self.get("rss_peak_kib")? / 1024.0),
                ]
                .into()
            }
            Probe::Busy(body) => self.busy(trial, body, each("received")?)?,
            Probe::Calls => [("calls_per_s".into(), each("round_trips")?)].into(),
            _ => [("saturation_rt_per_s".into(), each("round_trips")?)].into(),
        })
    }
}
