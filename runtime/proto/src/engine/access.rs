//! Checks the requests of peers against their rights, before they have any effect.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use crate::access::{Acl, Denial, DenialReason, Principal, Rate, Request, Rights, TokenBucket, Verb};
use crate::host::{Event, Host};
use crate::id::NAME_BYTES_MAX;
use crate::signal::TargetRef;
use crate::spawn::SpawnRequest;

/// What all connections share.
#[derive(Debug, Default)]
pub(super) struct Access {
    pub(super) acl: Option<Acl>,
    /// By principal, so that another connection does not refill them. Full ones are removed.
    buckets: BTreeMap<Principal, [TokenBucket; Rate::COUNT]>,
    /// Requests that were refused so far.
    pub(super) denied: u64,
}

impl Access {
    pub(super) fn remove_full_buckets(&mut self, now: Instant) {
        self.buckets.retain(|_, buckets| !buckets.iter().all(|bucket| bucket.is_full(now)));
    }
}

/// Who the peer of a connection is, and what it may do. Until the connection is live, that is nothing.
#[derive(Debug)]
pub(crate) struct PeerAccess {
    pub(super) principal: Principal,
    /// The serial number of its current certificate.
    pub(super) serial: Arc<str>,
    pub(super) rights: Rights,
}

impl Default for PeerAccess {
    fn default() -> Self {
        Self { principal: Principal::Shared, serial: Arc::default(), rights: Rights::default() }
    }
}

/// Checks the requests of one peer. Each refusal is counted, and reported as [`Event::Denied`].
pub(super) struct Authorizer<'a> {
    pub(super) now: Instant,
    pub(super) node: &'a mut Access,
    pub(super) peer: &'a mut PeerAccess,
}

type Checked = Result<(), DenialReason>;

impl Authorizer<'_> {
    /// Checks the right that a request needs.
    #[inline(always)]
    pub(super) fn check(&mut self, request: Request, target: TargetRef<'_>, host: &mut impl Host) -> Checked {
        match request.right() {
            Some(verb) if !self.peer.rights.allows_everywhere(verb) => {
                self.check_verb(request, verb, target, host)
            }
            _ => Ok(()),
        }
    }

    /// Checks the right that a request needs, and then counts the request against a rate limit.
    #[inline(always)]
    pub(super) fn check_with_rate(
        &mut self,
        request: Request,
        rate: Rate,
        target: TargetRef<'_>,
        host: &mut impl Host,
    ) -> Checked {
        self.check(request, target, host)?;
        let (Some(verb), Some(per_second)) = (request.right(), self.peer.rights.per_second(rate)) else {
            return Ok(());
        };
        let bucket = &mut self.node.buckets.entry(self.peer.principal.clone()).or_default()[rate as usize];
        if bucket.take(self.now, per_second, per_second) {
            return Ok(());
        }
        self.deny(request, verb, target, DenialReason::Rate, host)
    }

    /// Checks a spawn, the name that it registers, and the peer's quota.
    pub(super) fn check_spawn(&mut self, spawn: &SpawnRequest, host: &mut impl Host) -> Checked {
        let factory = TargetRef::Name(spawn.factory.as_str());
        self.check_with_rate(Request::Spawn, Rate::Spawns, factory, host)?;
        if let Some(name) = &spawn.register {
            self.check_verb(Request::Spawn, Verb::Register, TargetRef::Name(name.as_str()), host)?;
        }
        if self
            .peer
            .rights
            .processes_max
            .is_some_and(|max| host.children(&self.peer.principal) >= max as usize)
        {
            return self.deny(Request::Spawn, Verb::Spawn, factory, DenialReason::Quota, host);
        }
        Ok(())
    }

    #[inline]
    fn check_verb(
        &mut self,
        request: Request,
        verb: Verb,
        target: TargetRef<'_>,
        host: &mut impl Host,
    ) -> Checked {
        let rights = &mut self.peer.rights;
        let is_allowed = rights.allows_everywhere(verb)
            || match target {
                TargetRef::Name(name) | TargetRef::Group(name) => rights.allows(verb, name),
                TargetRef::Serial(serial) => {
                    verb == Verb::Send && rights.is_receiver(serial, host.names_epoch())
                        || self.allows_process(verb, serial, host)
                }
            };
        if is_allowed {
            return Ok(());
        }
        let reason = if verb.fits(&self.peer.principal) { DenialReason::NoGrant } else { DenialReason::Role };
        self.deny(request, verb, target, reason, host)
    }

    /// Whether the peer has the right for one of the process's names, or has spawned the process.
    #[inline(never)]
    fn allows_process(&mut self, verb: Verb, serial: u64, host: &impl Host) -> bool {
        let PeerAccess { principal, rights, .. } = self.peer;
        // Read first: if a name is unregistered during the check, the result is not used again.
        let epoch = host.names_epoch();
        let is_allowed = host.has_names(serial, |names| rights.allows_one_of(verb, names))
            || host
                .factory_of(serial, principal)
                .is_some_and(|factory| rights.allows(Verb::Spawn, factory.as_str()));
        if is_allowed && verb == Verb::Send {
            rights.add_receiver(serial, epoch);
        }
        is_allowed
    }

    #[cold]
    fn deny(
        &mut self,
        request: Request,
        verb: Verb,
        target: TargetRef<'_>,
        reason: DenialReason,
        host: &mut impl Host,
    ) -> Checked {
        let target = match target {
            TargetRef::Serial(serial) => format!("#{serial}"),
            TargetRef::Name(name) | TargetRef::Group(name) => {
                name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned()
            }
        };
        let (peer, serial) = (self.peer.principal.clone(), self.peer.serial.clone());
        self.node.denied += 1;
        host.event(Event::Denied(Denial { peer, serial, request, verb, target, reason }));
        Err(reason)
    }
}
