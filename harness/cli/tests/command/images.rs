//! Programs that run from an image: what they see, what outlives a restart, and what a replay depends on.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use regatta_scenario::exit::{BAD_FILE, EXPECTATION_FAILED as FAIL, PASS, UNSUPPORTED};
use serde_json::{Value, json};

use crate::folder::{Ended, Folder};
use crate::saved_image::SavedImage;

const WORLDS: [&str; 2] = ["sim", "namespace"];
const RUN: &str = "run it.toml --world sim";

/// A project with an image in `app.tar`, which the node `n` runs with these `keys`.
fn project(image: SavedImage, settings: &Value, file: &str, keys: &str) -> Folder {
    let folder = Folder::new();
    image.save(settings, &folder.path().join("app.tar"));
    write(&folder, file, &format!("image = 'app.tar'\n{keys}"));
    folder
}

fn write(folder: &Folder, file: &str, keys: &str) {
    folder.write(
        "it.toml",
        format!("about = 'x'\nnode = [{{ name = 'n' }}]\n{file}\n[[process]]\non = 'n'\n{keys}"),
    );
}

/// A step that runs a line of the shell on `n` until it prints a text.
fn prints(line: &str, text: &str) -> String {
    let command = json!(["sh", "-c", line]);
    format!("{{ run = {{ on = 'n', command = {command}, contains = {}, retry = true }} }}", json!(text))
}

fn idle() -> Value {
    json!({ "Cmd": ["sleep", "9999"], "Volumes": { "/data": {} } })
}

#[test]
fn a_program_gets_the_settings_of_its_image_and_nothing_of_the_host() {
    let start = "#!/bin/sh\necho $(id -u) $(id -G) $HOME $PWD $A $B ${LANG-none} $HOSTNAME \"$@\" >/seen\nexec sleep 9999";
    let settings = json!({
        "Entrypoint": ["/start", "one"], "Cmd": ["two"], "Env": ["A=a", "B=b"], "User": "app", "WorkingDir": "/new",
    });
    let folder = project(SavedImage::with_shell().file("/start", start), &settings, "", "");
    let listing = prints("echo $(ls /) / $(ls /regatta)", "/ data");
    let hosts = prints("test ! -e /usr/bin/env -a ! -e /regatta/project && cat /etc/hosts", "localhost");

    for (keys, seen) in [
        ("", "/data /new a b none n one two"),
        ("command = ['three']\nenv.B = 'own'\nworkdir = '/data'", "/data /data a own none n one three"),
        ("entrypoint = ['/start', '{{name}}']\nuser = '7'", "/ /new a b none n n\n"),
    ] {
        let steps = [prints("cat /seen", seen), listing.clone(), hosts.clone()].join(", ");
        write(&folder, &format!("step = [{steps}]"), &format!("image = 'app.tar'\n{keys}"));
        WORLDS.iter().for_each(|world| _ = folder.expect(&format!("run it.toml --world {world}"), PASS, &[]));
    }

    write(&folder, &format!("step = [{}]", prints("cat /seen", "999 999 50")), "image = 'app.tar'");
    folder.expect(RUN, PASS, &[]);
}

#[test]
fn an_entry_point_gives_its_data_away_and_drops_root() {
    let start = "#!/bin/sh\nset -e\nif [ $(id -u) = 0 ]; then\n  mkdir -p /data/new\n  chown 7:8 /data/new\n  \
                 exec setpriv --reuid=7 --regid=8 --clear-groups --inh-caps=-all --bounding-set=-all /start\nfi\n\
                 echo >/data/made\n! setpriv --reuid=0 id\n! chown 0 /data/made\nid -u >/data/user\nexec sleep 9999";
    let owners = prints(
        "echo $(cat /data/user) $(stat -c %u:%g /start /data /data/seed /data/new /data/made)",
        "OWNERS",
    );
    let crash = "{ fault = { crash = 'n', hold = '1s' } }, { sleep = '2s' }";
    let steps =
        format!("step = [{owners}, {crash}, {owners}]").replace("OWNERS", "7 0:0 999:999 999:999 7:8 7:8");
    let settings = json!({ "Entrypoint": ["/start"], "Volumes": { "/data": {} } });
    let folder = project(SavedImage::with_shell().file("/start", start), &settings, &steps, "");
    folder.expect("run it.toml --world sim --twice", PASS, &[]);

    // There it is the owner of its volume from the start.
    write(&folder, &format!("step = [{}]", prints("cat /data/user", "999")), "image = 'app.tar'");
    folder.expect("run it.toml --world namespace", PASS, &[]);
    write(
        &folder,
        "step = [{ sleep = '5s' }]",
        "image = 'app.tar'\nentrypoint = ['setpriv', '--reuid=7', 'id']",
    );
    folder.expect(
        "run it.toml --world namespace",
        FAIL,
        &["runs `n` as 999 in place of root", "`--world sim`"],
    );
}

#[test]
fn only_volumes_outlive_a_restart_and_a_power_cut_reaches_them() {
    let fill = prints(
        "echo kept >/data/a; echo kept >/more/a; echo gone >/a; sync /data/a /more/a /data /more /a; echo ok",
        "ok",
    );
    let read =
        prints("echo $(cat /data/seed /data/a /more/a) $(ls /a 2>/dev/null) end", "seed kept kept end");
    let steps = |fault| {
        format!(
            "step = [{fill}, {{ fault = {{ {fault} = 'n', hold = '10ms' }} }}, {{ await = 'nodes[0].running' }}, {read}"
        )
    };
    let folder = project(SavedImage::with_shell(), &idle(), "", "");
    for (world, fault) in [("sim", "power-cut"), ("sim", "crash"), ("namespace", "crash")] {
        write(&folder, &(steps(fault) + "]"), "image = 'app.tar'\nvolumes = ['/more']");
        folder.expect(&format!("run it.toml --world {world}"), PASS, &[]);
    }

    let needs_file = "{ run = { on = 'n', command = ['cat', '/a'] } }";
    write(&folder, &format!("{}, {needs_file}]", steps("crash")), "image = 'app.tar'\nvolumes = ['/more']");
    folder.expect(RUN, FAIL, &["`n` has synced `/a`, and has lost it at a restart"]);

    let cut = "{ fault = { power-cut = 'n', hold = '10ms' } }, { sleep = '1s' }";
    let unsynced = format!(
        "step = [{}, {cut}, {}]",
        prints("echo new >/data/b; echo ok", "ok"),
        prints("cat /data/b", "new")
    );
    write(&folder, &unsynced, "image = 'app.tar'");
    folder.expect("run it.toml --world sim --seeds 1..9", FAIL, &["what power cuts have lost", "`data/b`"]);
}

#[test]
fn no_power_cut_undoes_what_an_entry_point_has_set_up() {
    let start = "#!/bin/sh\ntest -e /data/mark || { echo new >/data/settings; echo >/data/mark; sync /data/mark /data; }\nexec sleep 9999";
    let cut = "{ fault = { power-cut = 'n', hold = '10ms' } }, { sleep = '1s' }";
    let steps = format!("step = [{cut}, {}]", prints("cat /data/settings", "new"));
    let keys = "command = ['/start']\nready.command = ['cat', '/data/mark']";
    let folder = project(SavedImage::with_shell().file("/start", start), &idle(), &steps, keys);
    folder.expect("run it.toml --world sim --seeds 1..9", PASS, &[]);
}

#[test]
fn mounts_and_files_appear_in_the_image_and_no_write_reaches_the_host() {
    let keys = "mounts = { '/app' = 'a:b,c', '/etc/it.conf' = 'it.conf', '/data/own' = 'it.conf' }\n\
                volumes = ['/app/cache']\nfiles.'/run/secrets/name' = '{{name}}'";
    let line = "echo new >/app/code && echo new >/etc/it.conf && echo >/app/cache/a && echo $(ls {{data}}/app/cache)";
    let read =
        prints("echo $(cat /app/code /etc/it.conf /data/own /run/secrets/name)", "code setting setting n");
    let folder =
        project(SavedImage::with_shell(), &idle(), &format!("step = [{read}, {}]", prints(line, "a")), keys);
    let files = [folder.write("a:b,c/code", "code\n"), folder.write("it.conf", "setting\n")];

    WORLDS.iter().for_each(|world| _ = folder.expect(&format!("run it.toml --world {world}"), PASS, &[]));
    assert_eq!(files.map(|file| fs::read_to_string(file).expect("it is there")), ["code\n", "setting\n"]);
    assert!(!folder.path().join("a:b,c/cache").exists());
}

#[test]
fn variables_come_from_files_and_stay_secret_and_all_missing_ones_are_named() {
    let check = prints("test \"$ALL\" = \"$(cat /wanted)\" && echo $ALL is right", "is right");
    let file = format!("env_from = ['.env', 'more.env', 'absent.env', 'TOKEN=token.txt']\nstep = [{check}]");
    let keys = "env.ALL = '{{env.FIRST}} {{env.SECOND}} {{env.TOKEN}}'\nmounts.'/wanted' = 'wanted'";
    let folder = project(SavedImage::with_shell(), &idle(), &file, keys);
    folder.expect(RUN, UNSUPPORTED, &["needs `FIRST`, `SECOND`, `TOKEN`, which neither"]);

    folder.write(".env", "\u{feff}FIRST='hunter$2 #'\r\n# A comment\r\nexport SECOND=replaced\r\n");
    folder.write("more.env", "SECOND=opensesame");
    folder.write("token.txt", "t0ken-t0ken\n");
    folder.write("wanted", "hunter$2 # opensesame t0ken-t0ken");
    for world in WORLDS {
        folder.expect(&format!("run it.toml --world {world} --explain"), PASS, &[]);
        let log = fs::read_to_string(folder.path().join(format!("target/regatta/it@{world}-1/log.txt")));
        let log = log.expect("the run has a folder");
        assert!(log.contains("{{env.FIRST}} {{env.SECOND}} {{env.TOKEN}} is right"), "{log}");
    }
}

#[test]
fn a_job_runs_once_before_the_next_node_which_finds_its_volume_and_its_alias() {
    let folder = project(SavedImage::with_shell(), &idle(), "", "");
    let file = "about = 'x'\nnode = [{ name = 'job', aliases = ['my_job'] }, { name = 'n' }]\n\
        step = [{ restart = { node = 'job' } }, { await = 'nodes.all(n, n.ready)' }, CHECK]\n\
        [[process]]\non = 'job'\nimage = 'app.tar'\nvolumes = ['both:/out']\nonce = true\n\
        command = ['sh', '-c', 'sleep 0.2; echo done >>/out/log; exit STATUS']\n\
        [[process]]\non = 'n'\nimage = 'app.tar'\nvolumes = ['both:/in']\ncommand = ['sh', '-c', 'cat /in/log >/seen && exec sleep 9999']";
    let check = prints(
        "case $(cat /etc/hosts) in *job\\ my_job*) echo $(cat /seen /in/log) end; esac",
        "done done end",
    );

    folder.write("it.toml", file.replace("CHECK", &check).replace("STATUS", "0"));
    WORLDS.iter().for_each(|world| _ = folder.expect(&format!("run it.toml --world {world}"), PASS, &[]));
    folder.write("it.toml", file.replace("CHECK", &check).replace("STATUS", "3"));
    folder.expect(RUN, FAIL, &["exit status: 3"]);
}

#[test]
fn a_start_waits_for_a_slow_health_check() {
    let keys = "ready.command = ['sleep', '5']";
    project(SavedImage::with_shell(), &idle(), "step = [{ sleep = '1s' }]", keys).expect(RUN, PASS, &[]);
}

#[test]
fn a_stop_sends_the_signal_of_the_image_to_its_first_process_alone() {
    let start = "#!/bin/sh\n(trap 'echo child >>/data/log' USR1; sleep 9999 & wait) &\n\
                 trap 'sleep 0.1; echo first >>/data/log; exit 1' USR1\necho >/up\nsleep 9999 & wait";
    let again = "{ stop = { node = 'n' } }, { start = { node = 'n' } }";
    let steps = format!(
        "step = [{}, {again}, {}]",
        prints("ls /up", "/up"),
        prints("echo : $(cat /data/log) :", ": first :")
    );
    let settings = json!({ "Cmd": ["/start"], "StopSignal": "SIGUSR1", "Volumes": { "/data": {} } });
    let folder = project(SavedImage::with_shell().file("/start", start), &settings, &steps, "");
    WORLDS.iter().for_each(|world| _ = folder.expect(&format!("run it.toml --world {world}"), PASS, &[]));
}

#[test]
fn an_image_needs_neither_a_shell_nor_a_list_of_users() {
    let folder = Folder::new();
    folder.write("it.c", "#include <unistd.h>\nint main(int count, char **words) { return count > 1 ? getuid() != 5 : pause(); }");
    let compiled =
        Command::new("cc").args(["-static", "it.c", "-o", "it"]).current_dir(folder.path()).status();
    assert!(compiled.expect("cc runs").success());
    let image = SavedImage::empty().file("/it", fs::read(folder.path().join("it")).expect("it is compiled"));
    image.save(&json!({ "Entrypoint": ["/it"], "User": "5" }), &folder.path().join("app.tar"));

    write(&folder, "step = [{ run = { on = 'n', command = ['/it', 'ask'] } }]", "image = 'app.tar'");
    WORLDS.iter().for_each(|world| _ = folder.expect(&format!("run it.toml --world {world}"), PASS, &[]));
    write(&folder, "step = [{ run = { on = 'n', command = ['sh'] } }]", "image = 'app.tar'");
    folder.expect(RUN, FAIL, &["`sh` is not found in the image"]);
}

/// Runs `regatta` as a user who is not root, with another mask, and without an engine.
fn as_other_user(folder: &Folder, line: &str, archive: &str) -> Ended {
    let mut command = Command::new("unshare");
    command.args([
        "--map-user=7",
        "--map-group=7",
        "sh",
        "-c",
        &format!("umask 077; PATH= exec \"$0\" {line}"),
    ]);
    command.arg(env!("CARGO_BIN_EXE_regatta")).current_dir(folder.path()).env("REGATTA_IMAGES", archive);
    command.env("HOME", folder.path()).env_remove("REGATTA_RESULTS").env_remove("XDG_CACHE_HOME");
    command.output().expect("the command starts").into()
}

#[test]
fn a_replay_needs_only_the_image_and_the_mounts_and_says_which_has_changed() {
    let first = project(SavedImage::with_shell(), &idle(), "", "");
    let steps = "step = [{ run = { on = 'n', command = ['sh', '-c', 'ls -lRi /data /etc /app; cat /app/code; exit 1'] } }]";
    write(&first, steps, "image = 'docker.io/library/app'\nmounts.'/app' = 'app'");
    first.write("app/code", "one");
    let failed: Ended = first
        .command()
        .args(RUN.split(' '))
        .env("REGATTA_IMAGES", "app.tar")
        .output()
        .expect("it starts")
        .into();
    failed.expect(FAIL, &["exit status: 1"]);

    let moved = Folder::new();
    for name in ["app", "app.tar", "it.toml", "target"] {
        fs::rename(first.path().join(name), moved.path().join(name)).expect("both lie in one folder");
    }
    as_other_user(&moved, "replay", "").expect(
        UNSUPPORTED,
        &["is missing", "in the stored run, the image `docker.io/library/app` was sha256:"],
    );
    let same = as_other_user(&moved, "replay", "app.tar").expect(FAIL, &["as recorded: the same run"]);
    assert!(!same.contains("not the same"), "{same}");
    as_other_user(&moved, "replay", "").expect(FAIL, &["the same run", "is the one in the cache"]);

    moved.write("app/code", "two");
    as_other_user(&moved, "replay", "").expect(FAIL, &["not the same as in the stored run: `app/code`"]);
    moved.write("app/code", "one");
    SavedImage::with_shell().file("/new", "").save(&idle(), &moved.path().join("app.tar"));
    as_other_user(&moved, "replay", "app.tar")
        .expect(FAIL, &["not the same as in the stored run: the image"]);
}

#[test]
fn an_interruption_of_the_engine_is_no_missing_image() {
    let folder = Folder::new();
    write(&folder, "step = [{ sleep = '1s' }]", "image = 'app'");
    let engine = "#!/bin/sh\n[ $1 = image ] && kill -INT $PPID && /bin/sleep 1\nexit 130";
    let engine = folder.write("docker", engine);
    fs::set_permissions(engine, Permissions::from_mode(0o755)).expect("a mode");

    let mut command = folder.command();
    command.args(RUN.split(' ')).env("PATH", folder.path()).env("XDG_CACHE_HOME", folder.path());
    Ended::from(command.output().expect("it starts")).expect(130, &["while it got its images"]);
}

#[test]
fn what_an_image_cannot_do_is_refused_with_the_remedy() {
    let folder = project(SavedImage::empty(), &json!({}), "", "");
    for (keys, code, wanted) in [
        ("image = 'app.tar'", UNSUPPORTED, "has no command"),
        ("image = 'app.tar'\nuser = 'app'", UNSUPPORTED, "has no user or group `app`"),
        (
            "image = 'app.tar'\ncommand = ['a']\nmounts.'/a' = 'gone'",
            UNSUPPORTED,
            "cannot get `gone` of `mounts`",
        ),
        ("image = 'it.tar'", UNSUPPORTED, "is missing: `it.tar`"),
        ("image = 'app.tar'\nvolumes = ['/proc/a']", BAD_FILE, "nothing can be put at `/proc/a`"),
        ("image = 'app.tar'\nvolumes = ['./a:/a']", BAD_FILE, "belongs in `mounts`"),
        ("command = ['a']\nuser = 'app'", BAD_FILE, "`user` is a setting of an image"),
        (
            "image = 'a'\n[[process]]\non = 'n'\nlabel = 'b'\nimage = 'b'",
            BAD_FILE,
            "two processes on `n` name an image",
        ),
    ] {
        write(&folder, "step = [{ sleep = '1s' }]", keys);
        folder.expect(RUN, code, &[wanted]);
    }
}
