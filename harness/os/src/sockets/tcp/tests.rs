//! Two ends of a connection, on paths that delay, lose and reorder their segments.

use super::*;

#[test]
fn the_timeout_follows_a_path_that_has_become_slow() {
    let mut dialer = Connection::open(0, 1, None);
    let mut acceptor = Connection::open(0, 2, dialer.sent.pop().as_ref());
    let carry = |from: &mut Connection, to: &mut Connection, at_ns| {
        from.sent.drain(..).for_each(|segment| to.handle_segment(at_ns, segment));
    };
    carry(&mut acceptor, &mut dialer, 0);

    dialer.write(0, &[b"x"]).expect("it has room");
    carry(&mut dialer, &mut acceptor, 250_000_000);
    dialer.handle_timeout(TIMEOUT_NS_MIN, &Options::default());
    carry(&mut acceptor, &mut dialer, 500_000_000);
    assert_eq!(dialer.sender.pause_ns(), 700_000_000);
}

#[test]
fn probes_keep_their_interval_if_keepalive_is_set_late() {
    let mut dialer = Connection::open(0, 1, None);
    let syn_ack = Connection::open(0, 2, dialer.sent.first()).sent.remove(0);
    dialer.handle_segment(0, syn_ack);

    let options = Options { keeps_alive: true, keepalive_idle: Duration::from_secs(1), ..Options::default() };
    let late_ns = 3_600_000_000_000;
    dialer.handle_timeout(late_ns, &options);
    assert_eq!(dialer.poll_timeout(&options), Some(late_ns + nanos(options.keepalive_interval)));
}

/// The time that 4 MiB take. `delay_us` gives the time on the way for each segment, or nothing for a segment that is lost.
fn download_ms(delay_us: impl Fn(&mut Random) -> Option<u64>) -> u64 {
    let mut random = Random::new(1);
    let options = Options::default();
    let dialer = Connection::open(0, 1, None);
    let mut ends = [Connection::open(0, 2, dialer.sent.first()), dialer];
    let data = vec![0; 4 << 20];
    let mut now_ns = 0;
    let mut written = 0;
    let mut read = 0;
    let mut path = BTreeMap::new();
    let mut numbers = 0..;

    while read < data.len() {
        written += ends[0].write(now_ns, &[&data[written..]]).unwrap_or(0);
        let unread = ends[1].unread();
        ends[1].consume(now_ns, unread);
        read += unread;

        for (side, end) in ends.iter_mut().enumerate() {
            end.handle_timeout(now_ns, &options);
            for segment in end.sent.drain(..) {
                let Some(delay_us) = delay_us(&mut random) else { continue };
                path.insert((now_ns + 1_000 * delay_us, numbers.next()), (1 - side, segment));
            }
        }

        let timeouts = ends.iter().filter_map(|end| end.poll_timeout(&options));
        now_ns = timeouts.chain(path.keys().next().map(|key| key.0)).min().expect("it goes on");
        if let Some(first) = path.first_entry().filter(|first| first.key().0 == now_ns) {
            let (side, segment) = first.remove();
            ends[side].handle_segment(now_ns, segment);
        }
    }
    now_ns / 1_000_000
}

#[test]
fn reordering_costs_no_more_than_its_delay_but_loss_throttles_the_sender() {
    // The first three are jitter, and the others are the fault `reorder`.
    for (latency_us, share, late_us) in [
        (50_000, 1.0, 5_000),
        (5_000, 1.0, 1_000),
        (100, 1.0, 20_000),
        (50_000, 0.01, 10_000),
        (1_000, 0.05, 10_000),
        (100, 0.25, 10_000),
    ] {
        let all_late_ms = download_ms(|_| Some(latency_us + late_us));
        let reordered_ms = download_ms(|random| {
            Some(latency_us + if random.happens(share) { random.below(late_us) } else { 0 })
        });
        assert!(
            reordered_ms < all_late_ms * 5 / 4,
            "{latency_us} µs, {share}: {reordered_ms} and {all_late_ms} ms"
        );
    }

    let with_loss = |share| download_ms(|random| (!random.happens(share)).then_some(5_000));
    assert!(with_loss(0.01) > 5 * with_loss(0.0));
}

/// Both ends send a stream and close it, over a path that loses, repeats and reorders, to readers that often wait.
#[test]
fn streams_arrive_whole_over_a_bad_path() {
    const STEP_NS: u64 = 20_000_000;

    for seed in 0..40 {
        let mut random = Random::new(seed);
        let data: Vec<u8> = (0..random.below(600_000)).map(|at| (at % 251) as u8).collect();
        let dialer = Connection::open(0, 1, None);
        let acceptor = Connection::open(0, 2, Some(&dialer.sent[0]));
        let mut ends = [dialer, acceptor];
        let mut written = [0; 2];
        let mut read = [Vec::new(), Vec::new()];
        let mut path: Vec<(usize, Segment)> = Vec::new();

        let mut now_ns = 0;
        while ends.iter().any(|end| end.state != State::Closed || end.unread() > 0) {
            now_ns += STEP_NS;
            for (side, end) in ends.iter_mut().enumerate() {
                end.handle_timeout(now_ns, &Options::default());
                let rest = &data[written[side]..];
                if rest.is_empty() {
                    let _not_connected = end.shut_down(now_ns, false, true);
                } else {
                    let part = &rest[..rest.len().min(1 + random.below(50_000) as usize)];
                    written[side] += end.write(now_ns, &[part]).unwrap_or(0);
                }
                if random.happens(0.002 + seed as f64 / 100.0) {
                    let bytes = end.peek(usize::MAX).unwrap_or_default();
                    end.consume(now_ns, bytes.len());
                    read[side].extend_from_slice(&bytes);
                }
                path.extend(end.sent.drain(..).map(|segment| (1 - side, segment)));
            }

            for (side, segment) in std::mem::take(&mut path) {
                match random.below(25) {
                    0 => continue,
                    1 => path.push((side, segment.clone())),
                    2 => {
                        path.push((side, segment));
                        continue;
                    }
                    _ => {}
                }
                match ends[side].state {
                    State::Closed if segment.header.is_reset => {}
                    State::Closed => path.push((1 - side, segment.reset())),
                    _ => ends[side].handle_segment(now_ns, segment),
                }
            }
            assert!(now_ns < 3_600_000_000_000, "seed {seed} stands still");
        }
        assert!(read == [data.clone(), data], "seed {seed}");
        assert_eq!(ends.map(|end| end.error), [None, None], "seed {seed}");
    }
}
