#!/usr/bin/env python3
"""Applies the configuration that the announcer writes to a running FRR.

  reload.py DIRECTORY            configures an FRR that is started separately
  reload.py --daemons DIRECTORY  also runs FRR's daemons, and exits if one of them exits

It runs as root, and runs vtysh as FRR's user. DIRECTORY is shared with the announcer:

  frr.conf     the desired configuration, which the announcer replaces atomically
  result.json  the outcome: {"hash": SHA-256 of frr.conf, "error": "" or the reason}
  state.json   FRR's version, and the state of its sessions and of the sidecar, refreshed every few seconds

FRR is reconfigured only if frr.conf has changed, a daemon has restarted, or the last
attempt failed. Only the differences are applied, and only to BGP, BFD, and route maps
whose names begin with ccm-. An attempt succeeds once the running configuration matches.
Passwords are never printed or written.

With --daemons, FRR opens no terminal port, and reaches routers by the default route too.
bgpd listens on port 179 only if a peer needs that. FRR restarts to open or close the
port, but never while a session is established. While the port is closed, the script
makes FRR reconnect to a router that is in a graceful restart.
"""

from __future__ import annotations

import hashlib
import json
import math
import os
import pwd
import re
import signal
import subprocess
import sys
import time
from typing import Any, Optional, Tuple

Path = Tuple[str, ...]  # a configuration line, preceded by its enclosing contexts
Step = Tuple[Path, Optional[str]]  # a context to enter, and the command to run there
Stamp = Optional[Tuple[int, int, int]]
Neighbour = Tuple[str, str]  # a VRF and an address, as in FRR's JSON

FILE_INTERVAL = 0.1  # seconds between checks of frr.conf
BUSY_INTERVAL = 1.0  # seconds between session polls, shortly after a change
IDLE_INTERVAL = 5.0  # seconds between session polls otherwise
BUSY_PERIOD = 15.0  # seconds of faster polling after a change
RETRY_INTERVAL = 2.0  # seconds before a failed attempt is repeated
VTYSH_TIMEOUT = 60.0  # seconds until vtysh times out
KILL_TIMEOUT = 10.0  # seconds until a killed daemon must have exited
ROUNDS = 2  # passes per attempt: the second fixes any difference left by the first

DAEMONS = os.environ.get("FRR_DAEMONS", "/usr/lib/frr")
RUN = os.environ.get("FRR_RUN", "/var/run/frr")
CONFIG = RUN if sys.argv[1:2] == ["--daemons"] else os.environ.get("FRR_CONFIG", "/etc/frr")
USER = os.environ.get("FRR_USER", "frr")

# FRR's daemons in start order, each with the socket that signals its readiness.
SOCKETS = {"mgmtd": "mgmtd.vty", "zebra": "zserv.api", "bgpd": "bgpd.vty", "bfdd": "bfdd.vty"}

# Comments by which frr.conf declares what none of its peers needs. Package frr writes them.
NO_PORT = "! no peer needs port 179"
NO_ADVERTISEMENTS = "! no peer needs router advertisements"

# FRR sends IPv6 router advertisements towards each neighbour with an extended next hop, which makes the node a default
# router of that LAN. This setting prevents that. Some releases lack it, such as 8.4.4.
NO_AUTO_RA = "no bgp ipv6-auto-ra"
EXTENDED_NEXT_HOP = "capability extended-nexthop"

ROUTER = re.compile(r"^router bgp \d+(?: vrf (\S+))?$", re.MULTILINE)
OURS = re.compile(r"bgp route-map delay-timer |bfd$|route-map ccm-|router bgp ")
OPENS = re.compile(r"bfd$|route-map ccm-|router bgp | profile | address-family ")
NEIGHBOUR = re.compile(r"neighbor (\S+) ")
DEFINES_NEIGHBOUR = re.compile(r"neighbor (\S+) (?:remote-as|(interface) v6only remote-as) ")
CONNECT_TIME = re.compile(r"neighbor (\S+) timers connect (\d+)$")
OPENS_SESSION = re.compile(r"no neighbor \S+ shutdown$")
# Settings with a single value, which a new line replaces.
SINGLE = re.compile(
    r"bgp (?:route-map delay-timer|router-id|graceful-restart restart-time) |set \S+ |network \S+ "
    r"|(?:detect-multiplier|(?:echo )?(?:transmit|receive)-interval|minimum-ttl) "
    r"|neighbor \S+ (?:remote-as|interface|local-as|description|password|port|ebgp-multihop|ttl-security|update-source"
    r"|bfd profile|timers connect|timers) "
)
OUT = re.compile(r"(neighbor \S+ route-map )\S+( (?:in|out))$")
VERSION = re.compile(r"FRRouting (\d+(?:\.\d+)+)")
LISTENER = re.compile(r"^\S+ +\d+ (\S+)$", re.MULTILINE)  # a VRF, a file descriptor and an address
SECRET = re.compile(r"(password )\S+")
INTERNET = re.compile(r"^(set community .*)\binternet\b")  # FRR 8 prints 0:0 as internet


def parse(text: str) -> list[Path]:
    """Returns the lines of a configuration that this script manages, each with its enclosing contexts."""
    out: list[Path] = []
    path: Path = ()
    skip = False
    for raw in text.splitlines():
        line = INTERNET.sub(r"\g<1>0:0", raw.strip())
        deep = len(raw) - len(raw.lstrip(" "))
        if not line or line[0] == "!" or line.startswith(("exit", "end")):
            continue
        if deep == 0:
            skip, path = not OURS.match(line), ()
        if skip:
            continue
        here = path[:deep] + (line,)
        if OPENS.match(raw):
            path = here
        if line != "bfd" and not line.startswith("address-family "):  # these contexts exist implicitly
            out.append(here)
    return out


def key(path: Path) -> Path:
    """Returns the setting that a line configures. A new line replaces an old line with the same key."""
    line = path[-1]
    if OUT.match(line):
        return path[:-1] + (OUT.sub(r"\1\2", line),)
    one = SINGLE.match(line)
    return path[:-1] + (one.group(0) if one else line,)


def changes(have: list[Path], want: list[Path]) -> list[Step]:
    """Returns the steps that turn the configuration have into want."""
    had, wanted, keys = set(have), set(want), {key(p) for p in want}
    gone = [p for p in have if p not in wanted and key(p) not in keys]
    new = [p for p in want if p not in had]
    # In this order, either the old or the new route maps apply at every moment.
    steps = (
        [add(p) for p in new if not routing(p)]
        + removals([p for p in gone if routing(p)])
        + additions([p for p in new if routing(p)], have)
        + removals([p for p in gone if not routing(p)])
    )
    # A session opens last, because FRR does not renegotiate every setting that arrives later.
    return sorted(steps, key=opens_session)


def opens_session(step: Step) -> bool:
    return bool(OPENS_SESSION.match(step[1] or ""))


def routing(path: Path) -> bool:
    return path[0].startswith("router bgp ")


def add(path: Path) -> Step:
    if OPENS.match(" " * (len(path) - 1) + path[-1]):
        return path, None
    return path[:-1], path[-1]


def additions(new: list[Path], have: list[Path]) -> list[Step]:
    """Returns the steps that add the new lines. A new neighbour stays shut down until it is fully configured. Otherwise
    FRR may open the session early and reset it for a later line, and the router would drop the routes that it kept for
    graceful restart."""
    known = {key(p) for p in have}
    out: list[Step] = []
    for p in new:
        out.append(add(p))
        definition = DEFINES_NEIGHBOUR.match(p[-1])
        if not definition or key(p) in known:
            continue
        shutdown = "neighbor %s shutdown" % definition.group(1)
        out.append((p[:-1], shutdown))
        if p[:-1] + (shutdown,) not in new:
            out.append((p[:-1], "no " + shutdown))
    return out


def removals(gone: list[Path]) -> list[Step]:
    """Returns the steps that remove the lines in gone. Removing a neighbour or a context also removes its settings."""
    out: list[Step] = []
    whole: set[Path] = set()
    dead: set[tuple[str, str]] = set()
    for p in gone:
        definition = DEFINES_NEIGHBOUR.match(p[-1])
        if definition:
            dead.add((p[0], definition.group(1)))
    for p in gone:
        context, line = p[:-1], p[-1]
        of = NEIGHBOUR.match(line)
        if any(p[:n] in whole for n in range(1, len(p))):
            continue
        if of and (p[0], of.group(1)) in dead:
            definition = DEFINES_NEIGHBOUR.match(line)
            if definition:
                out.append((context, "no neighbor " + " ".join(w for w in definition.groups() if w)))
            continue
        if OPENS.match(" " * len(context) + line):
            whole.add(p)
        out.append((context, line[3:] if line.startswith("no ") else "no " + line))
    return out


def script(steps: list[Step]) -> str:
    """Returns the steps as a file for vtysh."""
    out: list[str] = []
    at: Path = ()
    for context, line in steps:
        if context != at:
            out += ["exit"] * len(at) + list(context)
            at = context
        if line:
            out.append(line)
    return "\n".join(out + ["exit"] * len(at)) + "\n"


def vtysh(*args: str, fds: tuple[int, ...] = ()) -> tuple[bool, str, str]:
    """Runs vtysh, and returns whether it succeeded, its stdout and its stderr. It runs as FRR's user, so it can open
    the sockets without extra capabilities."""
    groups = os.getgrouplist(USER, pwd.getpwnam(USER).pw_gid)
    command = ("vtysh", "--vty_socket", RUN, "--config_dir", CONFIG, *args)
    try:
        done = subprocess.run(
            command, user=USER, group=groups[0], extra_groups=groups, pass_fds=fds,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=VTYSH_TIMEOUT, check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as err:
        return False, "", str(err)
    return not done.returncode, done.stdout.decode(errors="replace"), done.stderr.decode(errors="replace")


def configure(text: str) -> str:
    """Applies configuration commands, and returns vtysh's output. A memfd keeps their passwords off the disk."""
    fd = os.memfd_create("frr.conf")
    with os.fdopen(fd, "w", encoding="utf-8") as f:
        f.write(text)
        f.flush()
        _, output, stderr_text = vtysh("-f", "/proc/self/fd/%d" % fd, fds=(fd,))
        return output + stderr_text


def redact(value: Any) -> Any:
    """Returns a JSON value with its passwords masked."""
    if isinstance(value, str):
        return SECRET.sub(r"\1***", value)
    if isinstance(value, dict):
        return {k: redact(v) for k, v in value.items()}
    return [redact(v) for v in value] if isinstance(value, list) else value


def write(path: str, value: dict[str, Any]) -> None:
    """Atomically replaces a world-readable JSON file, with passwords masked. It never writes through an existing file
    or symbolic link."""
    new = path + ".new"
    try:
        os.unlink(new)
    except FileNotFoundError:
        pass
    fd = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o644)
    with os.fdopen(fd, "w", encoding="utf-8") as f:
        json.dump(redact(value), f)
        os.fchmod(f.fileno(), 0o644)
    os.replace(new, path)


def daemon_stamps() -> list[Stamp]:
    """Returns a value that changes whenever one of FRR's daemons restarts."""
    return [stamp(os.path.join(RUN, name + ".vty")) for name in ("zebra", "bgpd", "bfdd")]


def unready() -> str:
    """Returns why FRR cannot be configured yet, or "". If bgpd is configured before it has connected to zebra, it never
    registers its BFD peers."""
    done, clients, stderr_text = vtysh("-c", "show zebra client summary")
    if not done:
        return short(clients + stderr_text)
    known = [line.split()[0] for line in clients.splitlines() if line]
    wanted = [name for name in ("bgp", "bfd") if stamp(os.path.join(RUN, name + "d.vty"))]
    return ", ".join("%sd is not connected to zebra yet" % name for name in wanted if name not in known)


def running() -> tuple[list[Path] | None, str]:
    """Returns the managed lines of the running configuration, or None and an error. It queries each daemon separately,
    because vtysh's merged view shows lines that one daemon has lost and another still has."""
    out: list[Path] = []
    for name in ("bgpd", "bfdd"):
        if not stamp(os.path.join(RUN, name + ".vty")):
            continue
        done, output, stderr_text = vtysh("-d", name, "-c", "show running-config")
        if not done:
            return None, stderr_text  # omit stdout, which contains passwords
        out += [p for p in parse(output) if (p[0] == "bfd") == (name == "bfdd")]
    return out, ""


def can_stop_advertisements() -> bool:
    """Returns whether this FRR has the setting NO_AUTO_RA."""
    _, commands, _ = vtysh("-c", "find ipv6-auto-ra")
    return "bgp ipv6-auto-ra" in commands


def without_advertisements(text: str) -> str:
    """Returns the configuration with NO_AUTO_RA ahead of all neighbours, if FRR would otherwise send advertisements that
    no peer needs. The setting does not stop advertisements that have begun."""
    if EXTENDED_NEXT_HOP not in text or NO_ADVERTISEMENTS not in text.splitlines() or not can_stop_advertisements():
        return text
    _, current, _ = vtysh("-d", "bgpd", "-c", "show running-config")
    if NO_AUTO_RA in current.splitlines():  # FRR on the host has it globally, and then never shows it for a VRF
        return text
    return ROUTER.sub(r"\g<0>\n " + NO_AUTO_RA, text)


def apply(text: str) -> str:
    """Applies a configuration to FRR. Returns an error message, or "" on success."""
    want, output = parse(text), ""
    for attempt in range(ROUNDS + 1):
        have, stderr_text = running()
        if have is None:
            return "FRR does not say what it has: " + short(stderr_text)
        left = [" / ".join(p) for p in set(want) ^ set(have)]
        if not left:
            return ""
        if attempt < ROUNDS:
            output = configure(script(changes(have, want)))
    return short("FRR differs from what it should have in %d lines: %s\n%s" % (len(left), "; ".join(sorted(left)[:10]), output), 2000)


def short(text: str, most: int = 500) -> str:
    """Masks passwords, and then truncates the text."""
    return SECRET.sub(r"\1***", text.strip())[:most]


def state() -> dict[str, Any]:
    """Returns the state of FRR's BGP sessions, as the content of state.json."""
    done, out, stderr_text = vtysh("-c", "show bgp vrf all neighbors json")
    if not done:
        return {"at": time.time(), "error": short(out + stderr_text), "bgp": {}}
    try:
        return {"at": time.time(), "error": "", "bgp": json.loads(out or "{}")}
    except ValueError as err:
        return {"at": time.time(), "error": "FRR says what is no JSON: %s" % err, "bgp": {}}


def version() -> str:
    """Returns FRR's release without any suffix, such as "8.4.4", or "" if it is unknown."""
    _, output, _ = vtysh("-d", "bgpd", "-c", "show version")
    found = VERSION.search(output)
    return found.group(1) if found else ""


def listeners() -> list[str]:
    """Returns the addresses on which bgpd listens. A family is missing if another program holds its port."""
    _, output, _ = vtysh("-d", "bgpd", "-c", "show bgp listeners")
    return LISTENER.findall(output)


def clear(vrf: str, address: str) -> None:
    """Resets one neighbour. A failure is only logged."""
    done, output, stderr_text = vtysh("-d", "bgpd", "-c", "clear bgp vrf %s %s" % (vrf, address))
    if not done:
        print("cannot clear neighbour %s, will retry: %s" % (address, short(output + stderr_text)), file=sys.stderr, flush=True)


def may_have_session(report: dict[str, Any]) -> bool:
    """Returns whether a result of state has an established session, or cannot rule one out."""
    entries = [entry for vrf in report["bgp"].values() for entry in vrf.values()]  # neighbours, and the VRF's name and ID
    return bool(report["error"]) or any(isinstance(e, dict) and e.get("bgpState") == "Established" for e in entries)


def needs_port(text: str) -> bool:
    """Returns whether bgpd must listen on port 179 for a configuration."""
    return bool(ROUTER.search(text)) and NO_PORT not in text.splitlines()


def graceful_neighbours(text: str) -> dict[Neighbour, int]:
    """Returns the connectTime, in seconds, of each neighbour in a configuration that has graceful restart and is not passive."""
    paths = set(parse(text))
    out: dict[Neighbour, int] = {}
    for path in paths:
        router, timer = ROUTER.match(path[0]), CONNECT_TIME.match(path[-1])
        if not router or not timer:
            continue
        address = timer.group(1)
        graceful = (path[0], "neighbor %s graceful-restart" % address) in paths
        passive = (path[0], "neighbor %s passive" % address) in paths
        if graceful and not passive:
            out[router.group(1) or "default", address] = int(timer.group(2))
    return out


def session_lost(entry: dict[str, Any]) -> bool:
    """Returns whether this FRR has had a session with a neighbour, and has none now. entry is the neighbour's JSON."""
    return bool(entry.get("connectionsEstablished")) and entry.get("bgpState") != "Established"


def waits_for_router(entry: dict[str, Any]) -> bool:
    """Returns whether FRR has stopped connecting to a neighbour. entry is the neighbour's JSON."""
    return entry.get("bgpState") == "Active" and "nextConnectTimerDueInMsecs" not in entry


def read(path: str) -> bytes | None:
    """Returns a file's content, or None if it cannot be read."""
    try:
        with open(path, "rb") as f:
            return f.read()
    except OSError:
        return None


def stamp(path: str) -> Stamp:
    """Returns a value that changes when the file is replaced, or None if the file is missing."""
    try:
        info = os.stat(path)
        return info.st_ino, info.st_mtime_ns, info.st_size
    except OSError:
        return None


class Follower:
    """Applies frr.conf when needed, and keeps result.json and state.json up to date."""

    def __init__(self, directory: str, sidecar: Sidecar | None) -> None:
        self.directory, self.conf = directory, os.path.join(directory, "frr.conf")
        self.sidecar = sidecar  # None if FRR is started separately
        self.applied: str | None = None
        self.seen: Stamp = None
        self.daemon_stamps: list[Stamp] = []
        self.version = ""  # of the running daemons; "" until it has been read
        self.tried = self.polled = self.changed = -VTYSH_TIMEOUT
        self.reconnect_due = math.inf  # when the sidecar needs an early poll
        self.problem: dict[str, str] = {}  # the last logged error, by file

    def put(self, name: str, value: dict[str, Any]) -> bool:
        """Replaces a file, and returns whether that succeeded. A failure is only logged, so the sessions stay up."""
        problem = ""
        try:
            write(os.path.join(self.directory, name), value)
        except OSError as err:
            problem = "cannot write %s, will retry: %s" % (name, err)
        if problem and problem != self.problem.get(name):
            print(problem, file=sys.stderr, flush=True)
        self.problem[name] = problem
        return not problem

    def step(self, now: float) -> None:
        failed = self.applied is None and now - self.tried >= RETRY_INTERVAL
        at, alive = stamp(self.conf), daemon_stamps()
        if alive != self.daemon_stamps:
            self.applied, self.daemon_stamps, failed = None, alive, True
            self.version = ""
        if at is not None and (at != self.seen or failed):
            self.seen, self.tried = at, now
            self.follow(read(self.conf), now)
        interval = BUSY_INTERVAL if now - self.changed < BUSY_PERIOD else IDLE_INTERVAL
        if now >= min(self.polled + interval, self.reconnect_due):
            self.poll()
            self.polled = now

    def poll(self) -> None:
        report = state()
        if not self.version and not report["error"]:
            self.version = version()
        report["version"] = self.version
        if self.sidecar:
            report["sidecar"] = self.sidecar.state()
        self.put("state.json", report)
        if self.sidecar:
            self.reconnect_due = self.sidecar.reconnect(report, time.monotonic())
            self.sidecar.adjust_port()

    def follow(self, text: bytes | None, now: float) -> None:
        if text is None:
            return
        wanted = hashlib.sha256(text).hexdigest()
        if wanted == self.applied:
            return
        error = self.apply(text.decode(errors="replace"))
        written = self.put("result.json", {"hash": wanted, "error": error})
        self.applied = wanted if written and not error else None
        self.polled, self.changed = -VTYSH_TIMEOUT, now

    def apply(self, text: str) -> str:
        """Applies the text of frr.conf. Returns an error message, or "" on success."""
        if self.sidecar:
            self.sidecar.needs_port = needs_port(text)
            self.sidecar.adjust_port()
        waits = unready()
        if waits:
            return "FRR is not ready: " + waits
        text = without_advertisements(text)
        error = self.sidecar.prepare(text) if self.sidecar else ""
        return apply(text) or error


def options(program: str, empty: str, listens: bool) -> list[str]:
    """Returns a daemon's command-line options, omitting any that this daemon or FRR version lacks."""
    name = os.path.basename(program)
    known = subprocess.run([program, "--help"], stdout=subprocess.PIPE, text=True, check=True).stdout.split()
    wanted = {
        "--config_file": empty,
        "--pid_file": os.path.join(RUN, name + ".pid"),
        "--socket": os.path.join(RUN, SOCKETS["zebra"]),
        "--vty_socket": RUN,
        "--vty_port": "0",  # no terminal on the node's addresses
        "--bgp_port": "179" if listens else "0",
        "--bfdctl": os.path.join(RUN, "bfdd.sock"),
        "--user": USER,
        "--group": USER,
        "--log": "stdout",
        "--log-level": "warnings",
    }
    return [word for option, value in wanted.items() if option in known for word in (option, value)]


def kill(daemon: subprocess.Popen[bytes]) -> None:
    """Kills a daemon, and waits for it to exit. The sidecar lacks the capability KILL, so only FRR's user may signal a
    daemon that has switched to that user."""
    try:
        daemon.kill()
    except PermissionError:
        child = os.fork()
        if not child:
            try:
                os.setuid(pwd.getpwnam(USER).pw_uid)
                os.kill(daemon.pid, signal.SIGKILL)
            finally:
                os._exit(0)
        os.waitpid(child, 0)
    daemon.wait(KILL_TIMEOUT)


class Sidecar:
    """Runs FRR's daemons. They start unconfigured, and are killed without a BGP NOTIFICATION: by then the announcer has
    closed the sessions that should close, and the other routers keep the routes."""

    def __init__(self) -> None:
        self.needs_port = False  # according to the latest frr.conf

        # These describe the running daemons.
        self.daemons: dict[str, subprocess.Popen[bytes]] = {}
        self.listens = False
        self.configured = False
        self.resolving: set[str] = set()  # the VRFs that resolve via the default route; "" is the default VRF
        self.graceful: dict[Neighbour, int] = {}  # see graceful_neighbours
        self.next_clear: dict[Neighbour, float] = {}  # the earliest time for a neighbour's next clear
        self.advertisements = "off"  # "on" once a numbered neighbour has started them; "forced" if FRR lacks NO_AUTO_RA

    def start(self) -> None:
        self.daemons = {}
        self.listens = self.needs_port
        self.configured = False
        self.resolving = set()
        self.graceful = {}
        self.next_clear = {}
        self.advertisements = "off"
        empty = os.path.join(RUN, "vtysh.conf")  # vtysh requires this file; it is also the daemons' empty configuration
        with open(empty, "w", encoding="utf-8"):
            pass
        for name, socket in SOCKETS.items():
            program, socket = os.path.join(DAEMONS, name), os.path.join(RUN, socket)
            if name == "mgmtd" and not os.path.exists(program):
                continue  # FRR 8 has no mgmtd
            if os.path.exists(socket):
                os.remove(socket)
            self.daemons[program] = subprocess.Popen([program, *options(program, empty, self.listens)])
            while not os.path.exists(socket):  # a daemon that starts too early waits seconds before it reconnects
                self.check()
                time.sleep(FILE_INTERVAL)

    def check(self) -> None:
        for program, d in self.daemons.items():
            if d.poll() is not None:
                sys.exit("%s has ended: %d" % (program, d.returncode))

    def stop(self) -> None:
        """Kills the daemons. bgpd is first, so that it cannot react to the loss of another daemon."""
        for program in sorted(self.daemons, key=lambda p: os.path.basename(p) != "bgpd"):
            kill(self.daemons[program])

    def adjust_port(self) -> None:
        """Restarts FRR if it must open or close port 179, and no session is established. Only a command-line option
        controls that port."""
        if self.listens == self.needs_port:
            return
        if self.configured and may_have_session(state()):
            return
        print("restarting FRR to %s port 179" % ("open" if self.needs_port else "close"), file=sys.stderr, flush=True)
        self.stop()
        self.start()

    def reconnect(self, report: dict[str, Any], now: float) -> float:
        """Makes FRR connect to restarting routers, given a result of state. Returns when it must be called again.

        During a router's graceful restart, FRR connects once, and then waits for the router to connect, which the closed
        port prevents. Each clear causes one more attempt. A neighbour that this FRR has never had a session with is left
        alone: its router may be keeping the previous pod's routes, and would drop them if a clear hit the opening session."""
        due = math.inf
        if self.listens:
            return due
        for neighbour, connect_time in self.graceful.items():
            vrf, address = neighbour
            entry = report["bgp"].get(vrf, {}).get(address, {})
            if not session_lost(entry):
                continue
            if now < self.next_clear.get(neighbour, now):
                due = min(due, self.next_clear[neighbour])
                continue
            due = min(due, now + connect_time)
            if waits_for_router(entry):
                self.next_clear[neighbour] = now + connect_time
                clear(vrf, address)
        return due

    def prepare(self, text: str) -> str:
        """Prepares for a configuration that is about to be applied. Returns an error message, or "" on success."""
        self.configured = True
        self.graceful = graceful_neighbours(text)
        starts_advertisements = EXTENDED_NEXT_HOP in text and NO_AUTO_RA not in text
        if starts_advertisements and self.advertisements == "off":
            self.advertisements = "on" if can_stop_advertisements() else "forced"
        # Before FRR 9.1, a router behind the default route is unreachable unless these settings are on.
        for vrf in sorted(set(ROUTER.findall(text)) - self.resolving):
            commands = ["configure"] + (["vrf " + vrf] if vrf else []) + ["ip nht resolve-via-default", "ipv6 nht resolve-via-default"]
            done, output, stderr_text = vtysh(*[word for command in commands for word in ("-c", command)])
            if not done:
                return "FRR does not resolve via the default route: " + short(output + stderr_text)
            self.resolving.add(vrf)
        return ""

    def state(self) -> dict[str, Any]:
        """Returns the sidecar's part of state.json."""
        return {"listens": self.listens, "listeners": listeners() if self.listens else [], "routerAdvertisements": self.advertisements}


def main(args: list[str]) -> None:
    # The handler raises no exception: subprocess would react by killing vtysh, and fail for lack of the capability KILL.
    signals: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
    sidecar = Sidecar() if args[:1] == ["--daemons"] else None
    follower = Follower(args[-1], sidecar)
    try:
        if sidecar:
            sidecar.start()
        while not signals:
            if sidecar:
                sidecar.check()
            follower.step(time.monotonic())
            time.sleep(FILE_INTERVAL)
    finally:
        if sidecar:
            sidecar.stop()


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3) or len(sys.argv) == 3 and sys.argv[1] != "--daemons":
        sys.exit(__doc__)
    main(sys.argv[1:])
