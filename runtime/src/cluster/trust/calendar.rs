//! Converts between dates and seconds since 1970.

use std::time::{Duration, SystemTime};

use time::{Date, Month, OffsetDateTime};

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

/// [`utc`] for seconds since 1970. It shows only the years 1970 to 9999.
pub(in crate::cluster) fn utc_of_seconds(seconds: i64) -> String {
    let time =
        OffsetDateTime::from_unix_timestamp(seconds.clamp(0, END_OF_9999)).expect("it is in the calendar");
    format!("{} {:02}:{:02}:{:02} UTC", time.date(), time.hour(), time.minute(), time.second())
}

/// The seconds since 1970 of a date and a time in UTC. `None` if a field is out of its range.
///
/// A day up to 31 that its month lacks counts into the next month. `webpki` refuses such a date when it verifies the certificate.
pub(super) fn seconds_at(year: i32, [month, day, hour, minute, second]: [u8; 5]) -> Option<i64> {
    let first_day = Date::from_calendar_date(year, Month::try_from(month).ok()?, 1).ok()?;
    let on_first_day = first_day.with_hms(hour, minute, second).ok()?.assume_utc().unix_timestamp();
    (1..=31).contains(&day).then(|| on_first_day + i64::from(day - 1) * 86_400)
}

/// The last second that a certificate can name.
const END_OF_9999: i64 = 253_402_300_799;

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
            (253_402_300_800, "9999-12-31 23:59:59 UTC"),
        ] {
            assert_eq!(utc(&system_time(seconds)), shown);
        }
    }
}
