# shellcheck shell=sh
# Each step begins with this file: it goes to the root of the repository, and gets functions that provide what it needs.
# A step whose tool cannot be provided fails. It never passes without its checks.
set -eu
cd "$(dirname "$0")"
until [ -d .ci ]; do cd ..; done
root=$PWD

# For the crates outside of the workspace, whose own profile has this already. Set nothing here that changes that profile: CI
# would then test a build that no user gets.
export CARGO_INCREMENTAL=0

# rustc allocates with jemalloc. With huge pages that it keeps, it needs 5 to 10 % less time in a virtual machine.
[ "$(uname)" != Linux ] || export MALLOC_CONF=thp:always,metadata_thp:always,dirty_decay_ms:-1
# Many tests panic on purpose, and each of them would read the debug information of its whole program.
unset RUST_BACKTRACE

# Runs Cargo with the packages and features of scripts/test. With any others, it would compile much of the workspace again.
workspace() {
    verb=$1
    shift
    cargo "$verb" --locked --workspace --features planted,ui "$@"
}

# Runs tests of that build.
nextest() {
    need_nextest
    cargo nextest run --locked --workspace --features planted,ui --tests "$@"
}

# Prints the twenty slowest tests of nextest's last run. Tests share the cores, so each would be faster alone.
print_slowest_tests() {
    echo "The slowest tests:"
    sed -n 's/.*<testcase name="\([^"]*\)" classname="\([^"]*\)".* time="\([0-9.]*\)".*/\3 \2 \1/p' target/nextest/default/junit.xml |
        sort -rn | awk 'NR <= 20 { seconds = $1; $1 = ""; printf "%7.1f s %s\n", seconds, $0 }'
}

# From now on, Clippy checks each crate of a workspace while Cargo compiles it, and any warning is an error.
lint_while_compiling() {
    need_clippy
    export RUSTC_WORKSPACE_WRAPPER="$root/.ci/clippy-rustc"
}

# Goes to the example of a user's crate.
enter_own_cluster() {
    lint_while_compiling
    export CARGO_TARGET_DIR="$root/target"
    # This saves the release build a second pass of optimisation. The steps compare that build only with itself.
    export CARGO_PROFILE_RELEASE_LTO=off
    cd "$root/examples/own-cluster"
}

enter_programs() {
    enter_copy programs
}

# Goes to a copy of the example $1, outside of this workspace. Its folder `bin` has `regatta`, and leads the PATH.
enter_copy() {
    need_regatta
    need /usr/bin/python3 python3
    # Redis has jemalloc too.
    unset MALLOC_CONF
    programs=$(mktemp -d)
    trap 'rm -rf "$programs"' EXIT
    cp -r "examples/$1/." "$programs"
    cd "$programs"
    install -Ds "$root/target/debug/regatta" bin/regatta
    chmod -R a+rwX .
    PATH=$programs/bin:/usr/bin:$PATH
}

# Runs a command without root.
as_user() {
    if [ "$(id -u)" = 0 ]; then HOME=$PWD setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; else "$@"; fi
}

# With the variables of the caller, which tell rustup where the compiler is, and Cargo how the workspace was built.
as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo -E env "PATH=$PATH" "HOME=$HOME" "$@"; fi
}

# Ends the step, because the machine lacks something.
unavailable() {
    echo "error: $1" >&2
    exit 69
}

# Installs Debian's packages unless the program, which one of them has, is there.
need() {
    command -v "$1" >/dev/null && return
    shift
    as_root apt-get update -qq
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "$@" >/dev/null
}

need_micromamba() {
    command -v micromamba >/dev/null || unavailable "this step takes its tools from conda-forge; install micromamba"
}

# Puts the version $2 of the program $1 from conda-forge into the PATH. It is installed below target/tools.
need_from_conda() {
    prefix=$root/target/tools/$1-$2
    if [ ! -x "$prefix/bin/$1" ]; then
        need_micromamba
        micromamba create -q -y -p "$prefix" -c conda-forge "$1=$2"
    fi
    PATH="$prefix/bin:$PATH"
}

need_cargo_deny() {
    need_from_conda cargo-deny 0.19.0
}

need_docker() {
    need docker docker.io
    docker info >/dev/null 2>&1 && return

    as_root service docker start || true
    # An engine takes a few seconds to start.
    for _ in $(seq 30); do
        docker info >/dev/null 2>&1 && return
        sleep 1
    done
    unavailable "this step needs a Docker engine, and \`docker info\` fails"
}

# Debian's is too old.
need_compose() {
    need_from_conda docker-compose 5.5.1
}

need_clippy() {
    cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
}

need_rustfmt() {
    cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt
}

need_nextest() {
    cargo nextest --version >/dev/null 2>&1 || cargo install cargo-nextest --locked
}

# Each test starts a server of its own. Debian keeps the programs out of the PATH.
need_postgres() {
    ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || need initdb postgresql
}

# Provides target/debug/regatta, which an earlier step may have replaced. Asking for a test gives it the features of the tests.
need_regatta() {
    workspace build --quiet --test ui
}

# Provides target/first-service/shop and target/debug/regatta-ctl too.
need_shop() {
    need_regatta
    workspace build --quiet --test ctl
    need_clippy
    has_passed first-service || scripts/first-service/first-service --build
}

# Whether this call of .ci/run has already run the step.
has_passed() {
    case " ${PASSED_STEPS:-} " in
    *" $1 "*) return 0 ;;
    *) return 1 ;;
    esac
}
