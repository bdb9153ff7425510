//! Applies the node's ACL to its connections, and to the names that peers claim.

use std::time::Instant;

use super::access::Authorizer;
use super::connection::{PeerConnection, Phase, live};
use super::state::Engine;
use crate::access::{Acl, DenialReason, Principal, Rate, Request, Right, Rights, Verb};
use crate::cluster::names::Omitted;
use crate::host::{Host, PeerConnectionId};
use crate::signal::TargetRef;
use crate::spawn::SpawnRequest;
use crate::wire::control::{self, ControlBody};

impl Engine {
    /// Replaces the ACL. Names and memberships that a peer may no longer have are removed at once; those that it may
    /// now have follow within four heartbeats. Links, monitors and processes stay.
    pub fn set_acl(&mut self, acl: Acl, host: &mut impl Host) {
        for connection in
            self.connections.iter_mut().flatten().filter(|connection| connection.phase == Phase::Live)
        {
            connection.access.rights = Rights::new(Some(&acl), &connection.access.principal);
        }
        // Unreachable members have names too.
        for (peer, principal) in self.names.claimants() {
            let mut rights = Rights::new(Some(&acl), &principal);
            let changes = self.names.retain(&peer, |name| rights.allows(Verb::Register, name));
            self.report(changes, host);
        }
        self.access.acl = Some(acl);
    }

    /// Checks a right on this node that only the body of a query asks for, which the engine does not read. A denial is
    /// counted, and the caller reports it.
    ///
    /// # Errors
    /// Why the peer lacks the right.
    pub fn check_right(&mut self, peer: &Principal, right: Right) -> Result<(), DenialReason> {
        let checked = match &self.access.acl {
            Some(acl) => acl.check_right(peer, right, self.me.name.as_str()).map(drop),
            None if right.fits(peer) => Ok(()),
            None => Err(DenialReason::Role),
        };
        checked.inspect_err(|_| self.access.denied += 1)
    }

    /// Checks a spawn whose factory has returned an existing process. That is not the peer's child, so link and
    /// monitor need their own rights. A new name would give the peer further rights over it, and so needs `exit`.
    ///
    /// # Errors
    /// Why the spawn is denied.
    pub fn check_existing(
        &mut self,
        now: Instant,
        connection: PeerConnectionId,
        spawn: &SpawnRequest,
        serial: u64,
        host: &mut impl Host,
    ) -> Result<(), DenialReason> {
        let connection = live(&mut self.connections, connection).ok_or(DenialReason::NoGrant)?;
        let mut authorizer = Authorizer { now, node: &mut self.access, peer: &mut connection.access };
        let needs = [
            (spawn.link, Request::Link),
            (spawn.monitor.is_some(), Request::Monitor),
            (spawn.register.is_some(), Request::Exit),
        ];
        let mut needs = needs.into_iter().filter(|(is_asked, _)| *is_asked);
        needs.try_for_each(|(_, request)| authorizer.check(request, TargetRef::Serial(serial), host))
    }

    /// Removes the parts of a control message that the peer has no right to. Returns `None` if it is refused as a whole.
    pub(super) fn screen(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        mut body: ControlBody,
        host: &mut impl Host,
    ) -> Option<ControlBody> {
        let request = Request::of_control(&body);
        let mut authorizer = Authorizer { now, node: &mut self.access, peer: &mut connection.access };
        match &mut body {
            ControlBody::Names(names) => self.screen_names(now, connection, names, host),
            ControlBody::NamesGivenUp(answer) => {
                answer
                    .claims
                    .retain(|claim| check_claim(&mut authorizer, request, &claim.name, true, host).is_ok());
            }
            ControlBody::Ballots(ballots) => {
                let peer = &connection.peer.as_ref()?.id;
                ballots.ballots.retain(|ballot| {
                    // A voter that has restarted does not know the names that are being renewed.
                    let is_exempt = ballot.renews || self.voter.has_granted(&ballot.name, peer, ballot.token);
                    check_claim(&mut authorizer, request, &ballot.name, is_exempt, host).is_ok()
                });
                if ballots.ballots.is_empty() && !self.members.is_voter(&peer.name) {
                    ballots.seen = 0;
                }
            }
            _ => authorizer.check(request, TargetRef::Name(self.me.name.as_str()), host).ok()?,
        }
        Some(body)
    }

    fn screen_names(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        names: &mut control::Names,
        host: &mut impl Host,
    ) {
        let peer = connection.peer_id().clone();
        let rate = connection.access.rights.per_second(Rate::Claims);
        // The claims that a peer has when it connects are not new. Without them, held names would look free.
        let is_unlimited = rate.is_none() || names.all && !connection.is_introduced;
        let mut authorizer = Authorizer { now, node: &mut self.access, peer: &mut connection.access };
        let mut omitted = Omitted::Nothing;
        let mut admits = |name: &str, is_exempt| {
            let Err(reason) = check_claim(&mut authorizer, Request::Names, name, is_exempt, host) else {
                return true;
            };
            omitted = omitted.max(if reason.is_limit() && rate != Some(0) {
                Omitted::ForNow
            } else {
                Omitted::Denied
            });
            false
        };
        names.claimed.retain(|claim| admits(&claim.name, is_unlimited || self.names.has_claim(&peer, claim)));
        names.memberships.retain(|membership| {
            membership.count == 0
                || admits(&membership.group, is_unlimited || self.names.has_membership(&peer, membership))
        });
        let changes = self.names.note_screened(&peer, &connection.access.principal, names, omitted);
        self.report(changes, host);
    }
}

/// Checks the right, and the rate limit unless the claim is exempt: renewals and repairs only repeat a claim.
fn check_claim(
    authorizer: &mut Authorizer<'_>,
    request: Request,
    name: &str,
    is_exempt: bool,
    host: &mut impl Host,
) -> Result<(), DenialReason> {
    if is_exempt {
        authorizer.check(request, TargetRef::Name(name), host)
    } else {
        authorizer.check_with_rate(request, Rate::Claims, TargetRef::Name(name), host)
    }
}
