//! Delta debugging: finds the parts that a failure needs.

/// Removes as many of `count` parts as it can while `fails` holds for the indices of the others. `fails` must hold for all
/// parts. No single part of the result can be removed, unless `fails` has given up.
///
/// Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002: removes chunks, and halves them when
/// all of them are needed. Here each size takes one pass, from the end: what follows a failure goes first, and that makes
/// all later runs shorter.
pub(super) fn ddmin(count: usize, mut fails: impl FnMut(&[usize]) -> bool) -> Vec<usize> {
    let mut kept: Vec<usize> = (0..count).collect();
    if count == 0 || fails(&[]) {
        return Vec::new();
    }

    let mut size = count.div_ceil(2);
    loop {
        let before = kept.len();
        let mut end = kept.len();
        while end > 0 {
            let start = end.saturating_sub(size);
            let rest = [&kept[..start], &kept[end..]].concat();
            if !rest.is_empty() && fails(&rest) {
                kept = rest;
            }
            end = start;
        }
        if size == 1 && kept.len() == before {
            return kept;
        }
        size = size.min(kept.len()).div_ceil(2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_needed_is_left() {
        for needed in [vec![], vec![0], vec![19], vec![3, 4], vec![0, 7, 19], (0..20).collect::<Vec<_>>()] {
            let found = ddmin(20, |kept| needed.iter().all(|part| kept.contains(part)));
            assert_eq!(found, needed);
        }
        assert_eq!(ddmin(0, |_| unreachable!("there is nothing to try")), Vec::<usize>::new());
        assert_eq!(ddmin(1, |kept| !kept.is_empty()), [0]);
    }

    #[test]
    fn one_of_two_that_each_suffice_is_left() {
        let found = ddmin(16, |kept| kept.contains(&5) || kept.contains(&11));
        assert_eq!(found.len(), 1);
    }

    #[test]
    fn a_needle_is_found_in_few_tries() {
        let mut tries = 0;
        ddmin(1024, |kept| {
            tries += 1;
            kept.contains(&700)
        });
        assert!(tries < 50, "{tries}");
    }
}
