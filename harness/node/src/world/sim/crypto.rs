//! Real cryptography with keys and random numbers that follow from the seed, so that every byte on the
//! virtual network repeats.
//!
//! Random numbers are drawn from the simulation that runs on the thread. Elsewhere, drawing fails.
//!
//! Both ends of a handshake run on that thread, so what one has computed, the other need not compute again: the shared
//! secret here, and the validity of [signatures](super::signatures). The results are those of the plain way.

use std::cell::RefCell;
use std::collections::BTreeMap;

use curve25519_dalek::scalar::clamp_integer;
use curve25519_dalek::{MontgomeryPoint, Scalar};
use regatta_scenario::random::Random;
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, GetRandomFailed, SecureRandom, SharedSecret, SupportedKxGroup,
};
use rustls::ffdhe_groups::FfdheGroup;
use rustls::{Error, NamedGroup, PeerMisbehaved};
use x25519_dalek::{PublicKey, StaticSecret};

use super::signatures;

thread_local! {
    static RANDOM: RefCell<Option<Random>> = const { RefCell::new(None) };
    /// The exchanges that have started and not ended, by public key.
    static OPEN: RefCell<BTreeMap<[u8; 32], Open>> = const { RefCell::new(BTreeMap::new()) };
}

/// While this exists, its thread draws random numbers from the seed.
pub(super) struct SeededCrypto(());

impl SeededCrypto {
    pub(super) fn new(seed: u64) -> Self {
        RANDOM.with_borrow_mut(|random| *random = Some(Random::apart(seed, "cryptography")));
        Self(())
    }
}

impl Drop for SeededCrypto {
    fn drop(&mut self) {
        RANDOM.with_borrow_mut(Option::take);
    }
}

/// Makes the handshakes of a node follow from the seed.
pub(super) fn seeded(provider: &mut CryptoProvider) {
    provider.secure_random = &Seeded;
    provider.kx_groups = vec![&SeededX25519];
    signatures::remember(provider);
}

#[derive(Debug)]
struct Seeded;

impl SecureRandom for Seeded {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        RANDOM.with_borrow_mut(|random| {
            let random = random.as_mut().ok_or(GetRandomFailed)?;
            for chunk in bytes.chunks_mut(8) {
                chunk.copy_from_slice(&random.next_u64().to_le_bytes()[..chunk.len()]);
            }
            Ok(())
        })
    }
}

/// X25519 with a key that follows from the seed.
#[derive(Debug)]
struct SeededX25519;

impl SupportedKxGroup for SeededX25519 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let mut bytes = [0; 32];
        Seeded.fill(&mut bytes)?;
        let secret = StaticSecret::from(bytes);
        let public = PublicKey::from(&secret);
        let scalar = Scalar::from_bytes_mod_order(clamp_integer(bytes));
        OPEN.with_borrow_mut(|open| open.insert(public.to_bytes(), Open { scalar, agreed: None }));
        Ok(Box::new(Exchange { secret, public }))
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

struct Exchange {
    secret: StaticSecret,
    public: PublicKey,
}

/// What the other end of an exchange can use.
struct Open {
    /// Its secret key.
    scalar: Scalar,
    /// The public key of a peer that has completed an exchange with it, and their shared secret.
    agreed: Option<([u8; 32], [u8; 32])>,
}

impl Exchange {
    /// The shared secret with a peer on this thread. Multiplying the base point by both secret keys can use a table, and
    /// takes a third of the time.
    fn agree_here(&self, peer: [u8; 32]) -> Option<[u8; 32]> {
        OPEN.with_borrow_mut(|open| {
            let Open { scalar, agreed } = *open.get(self.public.as_bytes())?;
            if let Some((_, shared)) = agreed.filter(|(with, _)| *with == peer) {
                return Some(shared);
            }

            let other = open.get_mut(&peer)?;
            let shared = MontgomeryPoint::mul_base(&(scalar * other.scalar)).to_bytes();
            other.agreed = Some((self.public.to_bytes(), shared));
            Some(shared)
        })
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let _thread_ends = OPEN.try_with(|open| open.borrow_mut().remove(self.public.as_bytes()));
    }
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let peer: [u8; 32] = peer.try_into().map_err(|_| PeerMisbehaved::InvalidKeyShare)?;
        if let Some(shared) = self.agree_here(peer) {
            return Ok(SharedSecret::from(&shared[..]));
        }

        let shared = self.secret.diffie_hellman(&PublicKey::from(peer));
        if !shared.was_contributory() {
            return Err(PeerMisbehaved::InvalidKeyShare.into());
        }
        Ok(SharedSecret::from(&shared.as_bytes()[..]))
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_bytes()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_of_an_exchange_agree_and_a_seed_gives_the_same_again() {
        let exchange = || {
            let _chance = SeededCrypto::new(3);
            let (one, other) = (SeededX25519.start().unwrap(), SeededX25519.start().unwrap());
            let (mine, theirs) = (one.pub_key().to_vec(), other.pub_key().to_vec());
            let (one, other) = (one.complete(&theirs).unwrap(), other.complete(&mine).unwrap());
            assert_eq!(one.secret_bytes(), other.secret_bytes());
            (mine, theirs)
        };
        assert_eq!(exchange(), exchange());
        assert_ne!(exchange().0, exchange().1);
    }

    #[test]
    fn two_ends_on_one_thread_get_the_secret_that_two_strangers_would() {
        for seed in 0..8 {
            let _chance = SeededCrypto::new(seed);
            let [client, server, second_server] = [(); 3].map(|()| SeededX25519.start().unwrap());
            let [client_key, server_key, second_key] =
                [&client, &server, &second_server].map(|end| <[u8; 32]>::try_from(end.pub_key()).unwrap());
            // The client's secret key is the first draw.
            let secret = Random::apart(seed, "cryptography").seed();
            let expected = |key| x25519_dalek::x25519(secret, key);

            assert_eq!(server.complete(&client_key).unwrap().secret_bytes(), expected(server_key));
            assert_eq!(second_server.complete(&client_key).unwrap().secret_bytes(), expected(second_key));
            assert_eq!(client.complete(&server_key).unwrap().secret_bytes(), expected(server_key));
            assert!(OPEN.with_borrow(BTreeMap::is_empty));
        }
    }

    #[test]
    fn a_key_that_gives_nothing_away_is_refused_and_so_is_one_that_is_cut() {
        let _chance = SeededCrypto::new(3);
        assert!(SeededX25519.start().unwrap().complete(&[0; 32]).is_err());
        assert!(SeededX25519.start().unwrap().complete(&[9; 31]).is_err());
    }

    #[test]
    fn nothing_is_drawn_where_no_simulation_runs() {
        assert!(Seeded.fill(&mut [0; 4]).is_err());
        drop(SeededCrypto::new(1));
        assert!(SeededX25519.start().is_err());
    }
}
