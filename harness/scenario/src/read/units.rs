//! Quantities with their units: durations, sizes, bit rates and percentages.

use std::time::Duration;

/// A kind of quantity.
pub(crate) struct Quantity {
    /// What messages call it.
    pub(crate) name: &'static str,
    pub(crate) example: &'static str,
    /// Each unit with its size in the smallest one.
    units: &'static [(&'static str, u128)],
}

/// In nanoseconds.
pub(crate) const DURATION: Quantity = Quantity {
    name: "duration",
    example: "250ms",
    units: &[
        ("us", 1_000),
        ("µs", 1_000),
        ("ms", 1_000_000),
        ("s", 1_000_000_000),
        ("m", 60_000_000_000),
        ("h", 3_600_000_000_000),
    ],
};

/// In bytes.
pub(crate) const SIZE: Quantity = Quantity {
    name: "size",
    example: "64B",
    units: &[
        ("B", 1),
        ("kB", 1_000),
        ("MB", 1_000_000),
        ("GB", 1_000_000_000),
        ("KiB", 1 << 10),
        ("MiB", 1 << 20),
        ("GiB", 1 << 30),
    ],
};

/// In bits a second.
pub(crate) const BIT_RATE: Quantity = Quantity {
    name: "bit rate",
    example: "50Mbit",
    units: &[("bit", 1), ("kbit", 1_000), ("Mbit", 1_000_000), ("Gbit", 1_000_000_000)],
};

impl Quantity {
    /// The quantity in its smallest unit, exactly: no float is involved.
    ///
    /// # Errors
    /// What is wrong with the text, as a fragment.
    pub(crate) fn read(&self, text: &str) -> Result<u64, String> {
        let split = text.find(|c: char| !c.is_ascii_digit() && c != '.' && c != '_').unwrap_or(text.len());
        let (number, unit) = (&text[..split], text[split..].trim_start());
        if number.is_empty() {
            return Err("it does not begin with a number".to_owned());
        }
        let Some((_, factor)) = self.units.iter().find(|(name, _)| *name == unit) else {
            let names: Vec<_> = self.unit_names().filter(|name| name.is_ascii()).collect();
            let (last, names) = names.split_last().expect("a quantity has units");
            let problem =
                if unit.is_empty() { "the unit is missing" } else { &format!("`{unit}` is not a unit") };
            return Err(format!("{problem}: {} or {last}", names.join(", ")));
        };
        let wrong = || format!("`{number}` is not a number");
        let digits = number.replace('_', "");
        let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, "0"));
        if fraction.is_empty() || fraction.len() > 18 {
            return Err(wrong());
        }
        let whole: u64 = whole.parse().map_err(|_| wrong())?;
        let scale = 10_u128.pow(fraction.len() as u32);
        let fraction = u128::from(fraction.parse::<u64>().map_err(|_| wrong())?) * factor;
        if !fraction.is_multiple_of(scale) {
            return Err(format!("`{number}` is finer than the smallest unit"));
        }
        u64::try_from(u128::from(whole) * factor + fraction / scale).map_err(|_| "it is too large".to_owned())
    }

    pub(crate) fn unit_names(&self) -> impl Iterator<Item = &'static str> {
        self.units.iter().map(|(name, _)| *name)
    }
}

/// Reads a duration such as `250ms` or `1.5s`.
///
/// # Errors
/// A message that shows how a duration is written.
pub fn duration(text: &str) -> Result<Duration, String> {
    DURATION.read(text).map(Duration::from_nanos)
}

/// Reads a percentage such as `8%`, as a share of one.
///
/// # Errors
/// As for [`Quantity::read`].
pub(crate) fn percentage(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').ok_or("the `%` is missing")?.trim();
    match number.parse::<f64>() {
        Ok(share) if share.is_finite() && share >= 0.0 => Ok(share / 100.0),
        _ => Err(format!("`{number}` is not a number of at least 0")),
    }
}

/// A duration as a file writes it, cut to whole microseconds.
pub(crate) fn written(duration: Duration) -> String {
    let micros = duration.as_micros();
    match micros {
        0 => "0s".to_owned(),
        _ if micros.is_multiple_of(1_000_000) => format!("{}s", micros / 1_000_000),
        _ if micros.is_multiple_of(1_000) => format!("{}ms", micros / 1_000),
        _ => format!("{micros}us"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_exact() {
        assert_eq!(duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(duration("1.5s"), Ok(Duration::from_millis(1500)));
        assert_eq!(duration("0.1s"), Ok(Duration::from_millis(100)));
        assert_eq!(duration("2 m"), Ok(Duration::from_secs(120)));
        assert_eq!(SIZE.read("64B"), Ok(64));
        assert_eq!(SIZE.read("1MiB"), Ok(1 << 20));
        assert_eq!(SIZE.read("1_500kB"), Ok(1_500_000));
        assert_eq!(BIT_RATE.read("50Mbit"), Ok(50_000_000));
        assert_eq!(percentage("8%"), Ok(0.08));
    }

    #[test]
    fn what_is_no_quantity_is_refused_with_the_reason() {
        assert_eq!(duration("5"), Err("the unit is missing: us, ms, s, m or h".into()));
        assert_eq!(duration("5 sec"), Err("`sec` is not a unit: us, ms, s, m or h".into()));
        assert_eq!(duration("s"), Err("it does not begin with a number".into()));
        assert_eq!(duration("-1s"), Err("it does not begin with a number".into()));
        assert_eq!(duration("1.2.3s"), Err("`1.2.3` is not a number".into()));
        assert_eq!(SIZE.read("1.5B"), Err("`1.5` is finer than the smallest unit".into()));
        assert!(duration("99999999999h").is_err());
        assert!(SIZE.read("99999999999999999999GB").is_err());
        assert!(SIZE.read("64mb").is_err());
        assert!(percentage("-1%").is_err() && percentage("x%").is_err() && percentage("5").is_err());
    }
}
