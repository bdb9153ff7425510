//! One table of certificates, settings and variables, with which both psql and the store connect.

use std::fs;
use std::process::Command;

use regatta_entities::HostError;
use regatta_entities::store::Postgres;

use self::Expected::{Connects, Refused, Stricter};
use super::databases::on;
use super::postgres::Server;
use super::tls::free_port;
use super::world::{LONG, alone, run};

#[derive(Debug, Clone, Copy)]
enum Expected {
    Connects,
    /// Both refuse, and the store's error has this remedy.
    Refused(&'static str),
    /// Only the store refuses. The page on stores lists these.
    Stricter(&'static str),
}

/// Settings, or a variable if the text begins with `PG`.
type Case = (&'static str, Expected);

/// The certificates that the server gets in turn, as [`CERTIFICATES`] makes them.
const TABLE: [(&str, &[Case]); 9] = [
    (
        "plain",
        &[
            ("", Connects),
            ("sslmode=verify-full sslrootcert=root.crt", Connects),
            (
                "sslmode=verify-full sslrootcert=root.crt host=other",
                Refused("a name that the certificate has"),
            ),
            ("sslmode=verify-ca sslrootcert=impostor.crt", Refused("set `sslrootcert`")),
            ("sslmode=verify-ca sslrootcert=self.crt", Refused("set `sslrootcert`")),
            ("sslmode=verify-ca sslrootcert=plain.crt", Refused("set `sslrootcert`")),
            ("user=holder sslcert=holder.crt sslkey=holder.key", Connects),
            ("user=holder sslcert=holder.crt sslkey=plain.key", Refused("")),
            ("user=holder sslcert=self.crt sslkey=self.key", Refused("`ssl_ca_file`")),
            ("user=holder", Refused("its password or certificate")),
            ("password=wrong", Refused("its password or certificate")),
            ("password=''", Refused("PGPASSWORD")),
            ("dbname=absent", Refused("create the database")),
            ("channel_binding=require", Connects),
            ("target_session_attrs=primary keepalives_count=3 gssencmode=disable", Connects),
            (
                "client_encoding=UTF8 sslsni=0 sslcompression=0 fallback_application_name=a krbsrvname=b",
                Connects,
            ),
            ("ssl_min_protocol_version=TLSv1.3", Connects),
            ("ssl_max_protocol_version=TLSv1.2", Connects),
            ("ssl_min_protocol_version=TLSv1.3 ssl_max_protocol_version=TLSv1.2", Refused("must allow")),
            ("PGGSSENCMODE=require", Refused("`gssencmode` is not supported")),
            ("PGSSLCRLDIR=lists", Stricter("`sslcrldir` is not supported")),
            ("PGREQUIREAUTH=scram-sha-256", Stricter("`channel_binding=require`")),
        ],
    ),
    (
        "old",
        &[
            ("", Connects),
            ("sslmode=require ssl_max_protocol_version=TLSv1.2", Connects),
            ("sslmode=verify-full sslrootcert=root.crt", Connects),
            (
                "sslmode=verify-full sslrootcert=root.crt host=other",
                Refused("a name that the certificate has"),
            ),
            ("sslmode=verify-ca sslrootcert=impostor.crt", Refused("set `sslrootcert`")),
        ],
    ),
    (
        "self",
        &[
            ("sslmode=verify-full sslrootcert=self.crt", Connects),
            (
                "sslmode=verify-full sslrootcert=self.crt host=other",
                Refused("a name that the certificate has"),
            ),
            ("sslmode=verify-ca sslrootcert=root.crt", Refused("`sslrootcert`")),
        ],
    ),
    (
        "expired",
        &[("sslmode=require", Connects), ("sslmode=verify-ca sslrootcert=root.crt", Refused("renew"))],
    ),
    ("by-leaf", &[("sslmode=verify-ca sslrootcert=plain.crt", Refused("set `sslrootcert`"))]),
    ("by-address", &[("sslmode=verify-full sslrootcert=root.crt", Connects)]),
    (
        "beyond",
        &[(
            "sslmode=verify-full sslrootcert=limited.crt host=db.other.example",
            Refused("a name that the certificate has"),
        )],
    ),
    ("p521", &[("sslmode=require", Stricter("P-256, P-384 or Ed25519"))]),
    (
        "none",
        &[
            ("", Connects),
            ("sslmode=require", Refused("turn `ssl` on")),
            ("requiressl=1", Refused("turn `ssl` on")),
            ("PGREQUIRESSL=1", Refused("turn `ssl` on")),
            ("channel_binding=require", Refused("lower `channel_binding`")),
        ],
    ),
];

/// `old`, `holder` and `self` are made as in PostgreSQL's manual. With OpenSSL before 3.2, the first two have version 1.
/// The impostor has the name of the root, and another key.
const CERTIFICATES: &str = r#"
    request="openssl req -new -nodes"
    curve="-newkey ec -pkeyopt ec_paramgen_curve"
    signed() {
        $request $3 -subj /CN=$2 -keyout $1.key | openssl x509 -req -CA $4.crt -CAkey $4.key -days $5 -out $1.crt
    }
    for root in root impostor; do $request -x509 $curve:P-256 -subj /CN=root -keyout $root.key -out $root.crt; done
    $request -x509 $curve:P-256 -subj /CN=other -CA root.crt -CAkey root.key -keyout plain.key -out plain.crt \
        -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE
    $request -x509 $curve:P-256 -subj /CN=localhost -CA root.crt -CAkey root.key -keyout by-address.key -out by-address.crt \
        -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
    $request -x509 $curve:P-256 -subj /CN=limited -keyout limited.key -out limited.crt -addext 'nameConstraints=permitted;DNS:team.example'
    $request -x509 $curve:P-256 -subj /CN=db.other.example -CA limited.crt -CAkey limited.key -keyout beyond.key -out beyond.crt \
        -addext basicConstraints=CA:FALSE
    $request -x509 -subj /CN=localhost -keyout self.key -out self.crt
    signed old localhost "" root 1
    signed holder holder "$curve:P-256" root 1
    signed expired localhost "$curve:P-256" root -1
    signed by-leaf localhost "$curve:P-256" plain 1
    signed p521 localhost "$curve:P-521" root 1
    chmod 600 *.key"#;

#[test]
#[ignore = "needs PostgreSQL and openssl"]
fn the_store_connects_where_psql_does_and_each_refusal_has_its_remedy() {
    let server = Server::start();
    server.sql("ALTER ROLE test PASSWORD 'token'; CREATE ROLE holder LOGIN SUPERUSER");
    make_certificates(&server);
    let rules = "hostssl all holder 127.0.0.1/32 cert\nhost all all 127.0.0.1/32 scram-sha-256";
    fs::write(server.folder().join("data/pg_hba.conf"), rules).expect("it is written");

    let mut mismatches = Vec::new();
    for (certificate, cases) in TABLE {
        let port = free_port();
        let tls = format!(
            "-c ssl=on -c ssl_ca_file=../root.crt -c ssl_cert_file=../{certificate}.crt -c ssl_key_file=../{certificate}.key"
        );
        server.crash();
        server.resume_with(&format!(
            "-c listen_addresses=127.0.0.1 -p {port} {}",
            if certificate == "none" { "" } else { &tls }
        ));

        for (text, expected) in cases {
            let variable = text.split_once('=').filter(|_| text.starts_with("PG"));
            let own = if variable.is_some() { "" } else { text };
            let settings = format!(
                "host=localhost hostaddr=127.0.0.1 port={port} user=test password=token dbname=postgres {own}"
            );

            // Both look for certificates in the home folder.
            let mut psql = server.command("psql");
            psql.env("HOME", server.folder());
            let psql =
                psql.args(["--no-psqlrc", "--no-password", "--command=SELECT 1", &settings]).envs(variable);
            let has_psql_connected = psql.output().expect("it runs").status.success();

            // Variables belong to a whole program. The store is empty, and says so once it is reached.
            let mut store = Command::new(env!("CARGO_BIN_EXE_regatta-store"));
            store.env("HOME", server.folder());
            let store = store
                .args(["export", &settings, "cart", "cart.jsonl"])
                .current_dir(server.folder())
                .envs(variable);
            let said = String::from_utf8(store.output().expect("it runs").stderr).expect("text");
            let has_connected = said.contains("the store has no `cart`");

            let is_right = match expected {
                Connects => has_psql_connected && has_connected,
                Refused(remedy) => !has_psql_connected && !has_connected && said.contains(remedy),
                Stricter(remedy) => has_psql_connected && said.contains(remedy),
            };
            if !is_right {
                mismatches.push(format!("{certificate}, `{text}`: {expected:?}, but psql: {has_psql_connected}, and the store: {said}"));
            }
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.concat());
}

#[test]
#[ignore = "needs PostgreSQL and openssl"]
fn an_error_that_no_wait_cures_ends_the_start_of_a_node() {
    let server = Server::start();
    make_certificates(&server);
    let port = free_port();
    server.crash();
    server.resume_with(&format!("-c listen_addresses=127.0.0.1 -p {port} -c ssl=on -c ssl_cert_file=../p521.crt -c ssl_key_file=../p521.key"));

    run(async {
        for (rest, remedy) in
            [("postgres?ssl=true", "P-256"), ("absent?sslmode=disable", "create the database")]
        {
            let store = Postgres::new(&format!("postgres://test@127.0.0.1:{port}/{rest}")).expect("settings");
            let refused = on(store)
                .set(|it| it.start_timeout(10 * LONG))
                .host(&alone())
                .await
                .expect_err("it is refused");
            assert!(
                matches!(&refused, HostError::Store(error) if error.to_string().contains(remedy)),
                "{refused}"
            );
        }
    });
}

/// As the server's user, because the server and psql accept only keys of their own.
fn make_certificates(server: &Server) {
    server.run("sh", ["-ec", CERTIFICATES]);
}
