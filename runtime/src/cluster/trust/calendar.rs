//! Converts between dates and seconds since 1970.

use std::time::{Duration, SystemTime};

/// The time `seconds` after 1970 began. Earlier times become that moment.
pub(super) fn system_time(seconds: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.max(0).unsigned_abs())
}

/// Whole seconds since 1970.
pub(super) fn unix_seconds(time: SystemTime) -> i64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// A time for messages: `2030-01-31 23:59:59 UTC`.
pub(super) fn utc(time: &SystemTime) -> String {
    utc_of_seconds(unix_seconds(*time))
}

/// [`utc`] for seconds since 1970.
pub(in crate::cluster) fn utc_of_seconds(seconds: i64) -> String {
    let seconds = seconds.max(0);
    let (days, hour, minute) = (seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60);
    // 400 years have 146,097 days. The estimate is at most two years too high.
    let mut year = 1971 + days * 400 / 146_097;
    while days_since_1970(year, 1, 1) > days {
        year -= 1;
    }
    let month = (1..=12).rfind(|month| days_since_1970(year, *month, 1) <= days).unwrap_or(1);
    let day = 1 + days - days_since_1970(year, month, 1);
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{:02} UTC", seconds % 60)
}

/// Days from 1970-01-01 to a date of the Gregorian calendar.
pub(super) fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    // Counted from the first of March, so that the leap day is the last day of a year.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    365 * year + leap_days + (153 * month + 2) / 5 + day - 1 - DAYS_TO_1970
}

/// From 0000-03-01 to 1970-01-01.
const DAYS_TO_1970: i64 = 719_468;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_shown_as_dates() {
        for (seconds, shown) in [
            (0, "1970-01-01 00:00:00 UTC"),
            (951_825_600, "2000-02-29 12:00:00 UTC"),
            (2_524_607_999, "2049-12-31 23:59:59 UTC"),
            (2_524_608_000, "2050-01-01 00:00:00 UTC"),
            (253_402_300_799, "9999-12-31 23:59:59 UTC"),
        ] {
            assert_eq!(utc(&system_time(seconds)), shown);
        }
    }
}
