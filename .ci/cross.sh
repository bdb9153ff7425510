# shellcheck shell=sh
# Provides `cargo-zigbuild` for macOS and Linux on Arm, with the oldest Rust that Regatta supports. Zig compiles the C code and
# links. Needs micromamba, and installs only into target/cross.
tools=$PWD/target/cross/tools
if [ ! -e "$tools/complete" ]; then
    need_micromamba
    need pip python3-pip
    rm -rf "$tools"
    micromamba create -q -y -p "$tools/rust" -c conda-forge \
        rust=1.94.0 rust-std-aarch64-apple-darwin rust-std-aarch64-unknown-linux-gnu
    python3 -m pip install -q --no-deps --target "$tools/zig" ziglang==0.17.1 cargo-zigbuild==0.24.1
    touch "$tools/complete"
fi

export PATH="$tools/rust/bin:$tools/zig/bin:$tools/zig/ziglang:$PATH" PYTHONPATH="$tools/zig"
export CARGO_TARGET_DIR="$PWD/target/cross" CARGO_PROFILE_DEV_DEBUG=false
