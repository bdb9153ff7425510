//! `init` in a folder with a Compose file. The step `programs` of CI installs Compose for these tests.

use std::fs;

use regatta_scenario::exit::{PASS, USAGE};
use serde_json::json;

use crate::folder::{Ended, Folder};
use crate::saved_image::SavedImage;

const PROJECT: &str = r#"
name: shop
services:
  web_app:
    image: app
    command: sh -c 'echo "$$URL $${KEY} $$(cat /run/secrets/token /etc/it.conf /app/code /shared/made)" >/seen; exec sleep 9999'
    environment: ["URL=db://u:${PASSWORD}@db", "LEVEL=${LEVEL:-info}", UNSET]
    env_file: web.env
    deploy: { replicas: 2, resources: { limits: { memory: 50M } }, restart_policy: { condition: on-failure } }
    depends_on: { migrate: { condition: service_completed_successfully } }
    volumes: ["./app:/app", "both:/shared"]
    secrets: [token]
    configs: [{ source: settings, target: /etc/it.conf }]
    healthcheck: { test: cat /seen, interval: 500ms, start_period: 1m30s }
    labels: [a=b]
    stop_grace_period: 1m
  migrate:
    image: app
    entrypoint: [sh, -c, "echo made >/out/made"]
    volumes: ["both:/out"]
    depends_on: [store]
  store:
    image: app
    user: app
    container_name: db
    restart: unless-stopped
    volumes: ["./db-data:/data"]
  debugger: { image: app, privileged: true, profiles: [extra] }
volumes: { both: }
secrets: { token: { file: token.txt } }
configs: { settings: { content: level } }
"#;

fn regatta(folder: &Folder, line: &str, variables: &[(&str, &str)]) -> Ended {
    let mut command = folder.command();
    command.args(line.split(' ')).env("REGATTA_IMAGES", "app.tar").envs(variables.iter().copied());
    command.output().expect("the command starts").into()
}

#[test]
#[ignore = "needs Compose"]
fn a_compose_project_becomes_a_scenario_that_runs_and_has_no_secret() {
    let folder = Folder::new();
    let settings = json!({ "Cmd": ["sleep", "9999"], "Healthcheck": { "Test": ["CMD", "ls"], "Interval": 1_000_000_000 } });
    SavedImage::with_shell().save(&settings, &folder.path().join("app.tar"));
    let files = [
        ("compose.yaml", PROJECT),
        (".env", "PASSWORD=hunter2"),
        ("web.env", "KEY=opensesame"),
        ("token.txt", "t0ken"),
        ("app/code", "code"),
    ];
    for (name, text) in files {
        folder.write(name, text);
    }

    let said = ["ignored `deploy.resources`, `labels`", "db-data becomes a new volume"];
    regatta(&folder, "init", &[]).expect(PASS, &said);
    let text = fs::read_to_string(folder.path().join("scenarios/shop/recovers.toml")).expect("it is written");
    insta::assert_snapshot!("compose_scenario", text);
    regatta(&folder, "init", &[]).expect(USAGE, &["exists already"]);

    let check = "[[step]]\nrun = { on = 'web-app', command = ['cat', '/seen'], contains = 'db://u:p4ss@db opensesame t0kenlevelcodemade' }";
    folder.write("scenarios/shop/recovers.toml", text + check);
    regatta(&folder, "run", &[("PASSWORD", "p4ss")]).expect(PASS, &["1 passed"]);
}

#[test]
#[ignore = "needs Compose"]
fn what_cannot_run_is_refused_with_its_reason() {
    let folder = Folder::new();
    let services = "services:\n  a: { image: x, privileged: true, network_mode: host }\n  \
                    b: { image: x, volumes: ['/var/run/docker.sock:/var/run/docker.sock'] }";
    SavedImage::empty().save(&json!({}), &folder.path().join("app.tar"));
    folder.write("docker-compose.yml", services);
    let reasons = ["`a` has `privileged`", "`a` has `network_mode: host`", "`b` has `/var/run/docker.sock`"];
    regatta(&folder, "init", &[]).expect(USAGE, &reasons);

    folder.write("docker-compose.yml", "services:\n  a: { image: x, ports: 80 }");
    regatta(&folder, "init", &[]).expect(USAGE, &["Compose cannot read the project", "ports"]);
    assert!(!folder.path().join("scenarios").exists());
}

#[test]
#[ignore = "needs Compose"]
fn a_service_is_ready_at_the_port_that_it_exposes() {
    let folder = Folder::new();
    SavedImage::with_shell().save(&json!({ "Cmd": ["sleep", "9999"] }), &folder.path().join("app.tar"));
    folder.write("compose.yaml", "name: shop\nservices:\n  a: { image: app, expose: [53/udp, 9000] }");

    regatta(&folder, "init", &[]).expect(PASS, &[]);
    let text = fs::read_to_string(folder.path().join("scenarios/shop/recovers.toml")).expect("it is written");
    assert!(text.contains("{ port = 9000 }"), "{text}");
}

#[test]
fn without_compose_init_says_how_to_get_it() {
    let folder = Folder::new();
    folder.write("compose.yaml", PROJECT);
    regatta(&folder, "init", &[("PATH", "")])
        .expect(USAGE, &["install a current Compose", "Nothing was changed."]);
}
