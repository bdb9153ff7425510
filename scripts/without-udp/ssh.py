"""An SSH server with its own keys, settings and users, which only forwards ports."""

import shutil
from pathlib import Path

from commands import run, start, until

UNPACKED = Path(__file__).resolve().parents[2] / "target/sshd"
# The script has its own /run. The server reads the authorized key as the user, who cannot enter the working folder.
FOLDER = Path("/run/ssh")

USERS = """\
root:*:0:0::/:/bin/sh
sshd:*:65533:65534::/run/sshd:/bin/false
alice:*:65532:65534::/:/bin/false
"""


def provide_server() -> None:
    """Only unpacks Debian's package, because installing it would start a server. Needs the machine's network."""
    if shutil.which("sshd") or (UNPACKED / "usr/sbin/sshd").exists():
        return

    UNPACKED.mkdir(parents=True, exist_ok=True)
    run("apt-get", "update", "-qq")
    run("env", "--chdir", UNPACKED, "apt-get", "download", "-qq", "libwrap0", "openssh-server")
    for package in sorted(UNPACKED.glob("*.deb")):
        run("dpkg-deb", "--extract", package, UNPACKED)


def start_server(address: str) -> list[str]:
    """Returns the command of a client that knows the server as `bastion`."""
    FOLDER.mkdir()
    Path("/run/sshd").mkdir()
    run("mount", "--bind", write("passwd", USERS), "/etc/passwd")
    for key in ["host", "alice"]:
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", FOLDER / key)

    server = f"""
        ListenAddress {address}:22
        HostKey {FOLDER}/host
        AuthorizedKeysFile {FOLDER}/alice.pub
        AuthenticationMethods publickey
        AllowUsers alice
        PidFile none
    """
    libraries = ":".join(str(library.parent) for library in UNPACKED.rglob("libwrap.so.0"))
    program = shutil.which("sshd") or UNPACKED / "usr/sbin/sshd"
    start("sshd", "env", f"LD_LIBRARY_PATH={libraries}", program, "-D", "-e", "-f", write("sshd_config", server))
    until("sshd listens", lambda: "Server listening" in Path("sshd.log").read_text())

    known_hosts = write("known_hosts", f"{address} {(FOLDER / 'host.pub').read_text()}")
    client = f"""
        Host bastion
        HostName {address}
        User alice
        IdentityFile {FOLDER}/alice
        IdentityAgent none
        UserKnownHostsFile {known_hosts}
        BatchMode yes
    """
    return ["ssh", "-F", write("ssh_config", client)]


def write(name: str, text: str) -> str:
    (FOLDER / name).write_text(text)
    return str(FOLDER / name)
