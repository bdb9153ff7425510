# shellcheck shell=sh
# Each step begins with this file: it goes to the root of the repository, and gets functions that provide what it needs.
set -eu
cd "$(dirname "$0")/../.."

# Nothing is built twice here, and the caches would more than double the size of `target`.
export CARGO_INCREMENTAL=0
# A panic names its line without debug information, which costs time in each build and link.
export CARGO_PROFILE_DEV_DEBUG=false

as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo env "PATH=$PATH" "$@"; fi
}

# Installs Debian's packages unless the program, which one of them has, is there.
need() {
    command -v "$1" >/dev/null && return
    shift
    as_root apt-get update -qq
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "$@" >/dev/null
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

# Provides target/debug/regatta. The tests build it with other features, so a build after them would not be free.
need_regatta() {
    has_passed tests || cargo build --locked -p regatta-cli
}

# Provides target/first-service/shop too.
need_shop() {
    need_regatta
    has_passed first-service || scripts/first-service --build
}

# Whether this call of .ci/run has already run the step.
has_passed() {
    case " ${PASSED_STEPS:-} " in
    *" $1 "*) return 0 ;;
    *) return 1 ;;
    esac
}
