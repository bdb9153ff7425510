//! Work that each message causes, for benchmarks of services that are not idle.

use std::hint::black_box;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

const MEASUREMENTS: u32 = 20;
const MEASURED_TURNS: u64 = 20_000;

/// Computes for about this long. It counts iterations, because reading the clock would take as long as the
/// shortest such time.
pub fn spin(time: Duration) {
    if time.is_zero() {
        return;
    }
    let turns = time.as_nanos() as f64 * turns_per_ns();
    burn(turns as u64);
}

/// Computes for so many iterations, which always take the same number of instructions.
pub fn burn(turns: u64) {
    let mut value = black_box(0x9e37_79b9_7f4a_7c15_u64);
    for _ in 0..turns {
        // Each multiplication waits for the one before.
        value = value.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    }
    black_box(value);
}

/// Allocates and frees so many times.
pub fn allocate(times: u64) {
    for turn in 0..times {
        drop(black_box(Box::new(turn)));
    }
}

/// Iterations per nanosecond on this machine: the highest of several measurements, because other work only
/// lowers it.
fn turns_per_ns() -> f64 {
    static TURNS: OnceLock<f64> = OnceLock::new();
    *TURNS.get_or_init(|| {
        let measure = |_| {
            let begun = Instant::now();
            burn(MEASURED_TURNS);
            MEASURED_TURNS as f64 / begun.elapsed().as_nanos().max(1) as f64
        };
        regatta_os::linked::real(|| (0..MEASUREMENTS).map(measure).fold(0.01, f64::max))
    })
}
