//! The calls on users, groups and capabilities, by credentials(7) and capabilities(7).
//!
//! A machine has one real id, because a user namespace without privileges can map no second one. So the tracer keeps the ids that
//! each thread believes to have. Root is privileged only in that it may change those ids, and the owners of files.

use std::sync::Arc;

use rustix::io::Errno;

use crate::container::{Container, Owner};
use crate::traced::{Call, Next, Outcome, Parts, Rule, USER, rules};

pub(super) const RULES: &[Rule] = rules![
    SYS_getuid() => |call, _| Ok(Next::Done(call.credentials().users.real.into())),
    SYS_geteuid() => |call, _| Ok(Next::Done(call.credentials().users.effective.into())),
    SYS_getgid() => |call, _| Ok(Next::Done(call.credentials().groups.real.into())),
    SYS_getegid() => |call, _| Ok(Next::Done(call.credentials().groups.effective.into())),
    SYS_getresuid(Hex, Hex, Hex) => |call, _| write_ids(call, call.credentials().users),
    SYS_getresgid(Hex, Hex, Hex) => |call, _| write_ids(call, call.credentials().groups),
    SYS_setuid(Int) => set_ids,
    SYS_setreuid(Int, Int) => set_ids,
    SYS_setresuid(Int, Int, Int) => set_ids,
    SYS_setgid(Int) => set_ids,
    SYS_setregid(Int, Int) => set_ids,
    SYS_setresgid(Int, Int, Int) => set_ids,
    // These never fail. They return the former id, and here they leave it.
    SYS_setfsuid(Int) => |call, _| Ok(Next::Done(call.credentials().users.effective.into())),
    SYS_setfsgid(Int) => |call, _| Ok(Next::Done(call.credentials().groups.effective.into())),
    SYS_getgroups(Int, Hex) => supplementary_groups,
    SYS_setgroups(Int, Hex) => set_supplementary_groups,
    SYS_capget(Hex, Hex) => capabilities,
    SYS_capset(Hex, Hex) => set_capabilities,
];

/// The ids of a thread.
#[derive(Debug, Clone)]
pub(crate) struct Credentials {
    pub(crate) users: Ids,
    pub(crate) groups: Ids,
    supplementary: Arc<[u32]>,
    /// `PR_SET_KEEPCAPS`.
    keeps_privileges: bool,
    /// Whether it has stopped being root with that setting.
    has_kept_privileges: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Ids {
    pub(crate) real: u32,
    pub(crate) effective: u32,
    pub(crate) saved: u32,
}

impl Credentials {
    /// Those of a new command.
    pub(crate) fn of(container: Option<&Container>) -> Self {
        let owner = container.map_or(Owner { user: USER, group: USER }, |it| it.user.owner);
        Self {
            users: Ids::all(owner.user),
            groups: Ids::all(owner.group),
            supplementary: container.map(|it| it.user.groups[..].into()).unwrap_or_default(),
            keeps_privileges: false,
            has_kept_privileges: false,
        }
    }

    /// The effective ids.
    pub(crate) const fn owner(&self) -> Owner {
        Owner { user: self.users.effective, group: self.groups.effective }
    }

    pub(crate) const fn capabilities(&self) -> u32 {
        if self.is_privileged() { OF_ROOT } else { 0 }
    }

    /// Whether the thread may make these the owners of a file.
    pub(crate) fn may_give(&self, user: Option<u32>, group: Option<u32>) -> bool {
        let is_member = |group| group == self.groups.effective || self.supplementary.contains(&group);
        self.is_privileged()
            || user.is_none_or(|user| user == self.users.effective) && group.is_none_or(is_member)
    }

    /// The thread has executed a program.
    pub(crate) const fn execute(&mut self) {
        self.users.saved = self.users.effective;
        self.groups.saved = self.groups.effective;
        self.keeps_privileges = false;
        self.has_kept_privileges = false;
    }

    const fn is_privileged(&self) -> bool {
        self.users.effective == ROOT || self.has_kept_privileges
    }
}

impl Ids {
    const fn all(id: u32) -> Self {
        Self { real: id, effective: id, saved: id }
    }
}

impl Call<'_> {
    pub(crate) fn credentials(&self) -> &Credentials {
        &self.thread(self.thread).credentials
    }
}

/// The part of `prctl` that is about capabilities. The real ones must not change, because each process of a machine needs those
/// of its `init`.
pub(super) fn control(call: &mut Call<'_>) -> Outcome {
    let value = call.int(1);
    let setting = call.int(0);
    let own = &mut call.caller().credentials;
    match setting {
        libc::PR_GET_KEEPCAPS => return Ok(Next::Done(own.keeps_privileges.into())),
        libc::PR_SET_KEEPCAPS if (0..=1).contains(&value) => own.keeps_privileges = value == 1,
        libc::PR_SET_KEEPCAPS => return Err(Errno::INVAL),
        libc::PR_CAP_AMBIENT if value != libc::PR_CAP_AMBIENT_RAISE => {}
        _ if !own.is_privileged() => return Err(Errno::PERM),
        libc::PR_SET_SECUREBITS => own.keeps_privileges = value & libc::SECBIT_KEEP_CAPS != 0,
        _ => {}
    }
    Ok(Next::Done(0))
}

fn write_ids(call: &Call<'_>, ids: Ids) -> Outcome {
    for (address, id) in call.arguments.into_iter().zip([ids.real, ids.effective, ids.saved]) {
        call.memory.write(address, &id)?;
    }
    Ok(Next::Done(0))
}

fn set_ids(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let number = call.number;
    let [first, second, third] =
        [0, 1, 2].map(|index| Some(call.int(index) as u32).filter(|id| *id != UNCHANGED));
    let own = &mut call.caller().credentials;
    let was_privileged = own.is_privileged();
    let is_of_user = [libc::SYS_setuid, libc::SYS_setreuid, libc::SYS_setresuid].contains(&number);
    let ids = if is_of_user { &mut own.users } else { &mut own.groups };

    let wanted = match number {
        libc::SYS_setuid | libc::SYS_setgid if was_privileged => Ids::all(first.ok_or(Errno::INVAL)?),
        libc::SYS_setuid | libc::SYS_setgid => Ids { effective: first.ok_or(Errno::INVAL)?, ..*ids },
        libc::SYS_setreuid | libc::SYS_setregid => {
            let effective = second.unwrap_or(ids.effective);
            let moves_saved = first.is_some() || second.is_some_and(|id| id != ids.real);
            let saved = if moves_saved { effective } else { ids.saved };
            Ids { real: first.unwrap_or(ids.real), effective, saved }
        }
        _ => Ids {
            real: first.unwrap_or(ids.real),
            effective: second.unwrap_or(ids.effective),
            saved: third.unwrap_or(ids.saved),
        },
    };
    let is_held = |id: &u32| [ids.real, ids.effective, ids.saved].contains(id);
    if !was_privileged && ![wanted.real, wanted.effective, wanted.saved].iter().all(is_held) {
        return Err(Errno::PERM);
    }

    *ids = wanted;
    own.has_kept_privileges |= is_of_user && was_privileged && own.keeps_privileges;
    Ok(Next::Done(0))
}

fn supplementary_groups(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let groups = &call.credentials().supplementary;
    match usize::try_from(call.int(0)) {
        Ok(0) => {}
        Ok(room) if room >= groups.len() => call.memory.write_list(call.arguments[1], groups)?,
        _ => return Err(Errno::INVAL),
    }
    Ok(Next::Done(groups.len() as u64))
}

fn set_supplementary_groups(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    if !call.credentials().is_privileged() {
        return Err(Errno::PERM);
    }
    let count = usize::try_from(call.int(0)).ok().filter(|count| *count <= GROUPS_MAX).ok_or(Errno::INVAL)?;
    let mut groups: Vec<u32> = call.memory.read_list(call.arguments[1], count)?;
    groups.sort_unstable();
    call.caller().credentials.supplementary = groups.into();
    Ok(Next::Done(0))
}

/// The data begin with the lower halves of the effective, the permitted and the inheritable set.
fn capabilities(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    call.perform()?;
    let own = call.credentials().capabilities();
    call.memory.write_optional(call.arguments[1], &[own, own, 0])?;
    Ok(Next::Done(0))
}

fn set_capabilities(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let [_, permitted, _]: [u32; 3] = call.memory.read(call.arguments[1])?;
    let own = &mut call.caller().credentials;
    if permitted & !own.capabilities() != 0 {
        return Err(Errno::PERM);
    }
    own.has_kept_privileges &= permitted != 0;
    Ok(Next::Done(0))
}

const ROOT: u32 = 0;
/// In a call that sets ids, this one leaves the present id.
const UNCHANGED: u32 = u32::MAX;
/// `NGROUPS_MAX`.
const GROUPS_MAX: usize = 65_536;
/// The capabilities that Docker gives to root by default, as `CapEff` shows them in a container.
const OF_ROOT: u32 = 0xa804_25fb;
