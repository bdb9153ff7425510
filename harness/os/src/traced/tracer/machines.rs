//! Starts and ends a machine: the namespaces of one start of a node.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use super::kernel::Machine;
use super::{Kernel, Tracer};
use crate::traced::host::Status;
use crate::traced::{Argument, MachineId, MachineSpec, Puppet, bytes_of};

/// The monotonic clocks of each boot have their own origin, from one to two days before the run. It is no nearer, because programs
/// subtract timeouts from those clocks, and take zero for "never".
const UPTIME_S_MIN: u64 = 86_400;

impl Tracer {
    pub(crate) fn boot(&mut self, spec: MachineSpec) -> io::Result<MachineId> {
        let Self { kernel, parts } = self;
        let mut init = kernel.launcher.start_init(&spec.name)?;
        let id = MachineId(kernel.next_id());
        let uptime_offset_ns = (UPTIME_S_MIN + kernel.boots.below(UPTIME_S_MIN)) * 1_000_000_000;
        kernel.machines.insert(
            id,
            Machine {
                spec: Arc::new(spec),
                init: None,
                uptime_offset_ns,
                starts_ns: BTreeMap::new(),
                calls_of_ended: BTreeMap::new(),
            },
        );

        let is_container = kernel.spec(id).layout.container.is_some();
        let booted =
            parts.boot(kernel, id, &mut init).and_then(|()| drop_capabilities(&mut init, is_container));
        kernel.machines.entry(id).and_modify(|machine| machine.init = Some(init));
        booted.map(|()| id).inspect_err(|_| self.halt(id))
    }

    pub(crate) fn halt(&mut self, machine: MachineId) {
        if !self.kernel.machines.contains_key(&machine) {
            return;
        }
        for process in self.kernel.processes_of(machine) {
            self.kernel.send(process, libc::SIGKILL);
        }
        self.settle();

        self.parts.halt(machine);
        if let Some(Machine { init: Some(mut init), .. }) = self.kernel.machines.remove(&machine) {
            init.kill();
        }
    }

    pub(crate) fn clock_has_changed(&mut self, machine: MachineId) {
        if self.kernel.machines.contains_key(&machine) {
            self.kernel.follow_wall_clock(machine);
            self.parts.descriptors.clock_has_changed(&mut self.kernel, machine);
        }
    }

    pub(crate) fn halt_all(&mut self) {
        while let Some(&machine) = self.kernel.machines.keys().next() {
            self.halt(machine);
        }
        self.kernel.threads.remove_traced(self.kernel.timers.thread);
    }
}

impl Kernel {
    pub(crate) fn pause(&mut self, machine: MachineId, is_paused: bool) {
        let Some(group) = self.machines.get(&machine).map(|it| it.spec.group) else { return };
        self.threads.pause(group, is_paused);
        if is_paused {
            self.processes_of(machine).into_iter().for_each(|process| self.fail_waits_for_stop(process));
        }
    }

    pub(crate) fn address_of(&self, machine: MachineId) -> Ipv4Addr {
        self.system.sockets().stack.hosts.subnet.address_of(self.spec(machine).host)
    }

    pub(crate) fn uptime_offset_ns(&self, machine: MachineId) -> u64 {
        self.machines[&machine].uptime_offset_ns
    }

    pub(super) fn note_start(&mut self, machine: MachineId, tid: i32) {
        let uptime_ns = self.now_ns() + self.uptime_offset_ns(machine);
        self.machines.entry(machine).and_modify(|it| _ = it.starts_ns.insert(tid, uptime_ns));
    }

    /// The uptime at which a thread began. `init` is as old as its machine.
    pub(crate) fn start_ns(&self, machine: MachineId, tid: i32) -> u64 {
        self.machines[&machine].starts_ns.get(&tid).copied().unwrap_or(0)
    }

    pub(crate) fn calls_of_ended(&mut self, machine: MachineId) -> &mut BTreeMap<i32, u64> {
        &mut self.machines.get_mut(&machine).expect("a machine outlives its processes").calls_of_ended
    }

    pub(crate) fn memory_kib(&self, machine: MachineId) -> u64 {
        self.processes_of(machine)
            .into_iter()
            .map(|id| Status::of(self.process(id).tracee).resident_kib())
            .sum()
    }

    pub(super) fn init(&mut self, machine: MachineId) -> Option<&mut Puppet> {
        self.machines.get_mut(&machine)?.init.as_mut()
    }
}

/// A program could not open the shared page through an `init` that had more capabilities than itself.
///
/// In a container, all keep the one that overrides the modes of files, because root may write where a mode forbids it. That
/// capability reaches only the files of the real user.
fn drop_capabilities(init: &mut Puppet, is_container: bool) -> io::Result<()> {
    /// From capset(2).
    const VERSION_3: u32 = 0x2008_0522;
    const DAC_OVERRIDE: i32 = 1;

    let header = [VERSION_3, 0];
    let kept: u32 = if is_container { 1 << DAC_OVERRIDE } else { 0 };
    let sets = [kept, kept, kept, 0, 0, 0];
    init.call(libc::SYS_capset, &[Argument::Text(bytes_of(&header)), Argument::Text(bytes_of(&sets))])?;
    if is_container {
        let raise = [libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_RAISE, DAC_OVERRIDE, 0, 0];
        init.call(libc::SYS_prctl, &raise.map(Argument::from))?;
    }
    Ok(())
}
