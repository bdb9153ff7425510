//! Times and dates as text, in UTC and the Gregorian calendar. All texts have one width, so they sort as the times do.

use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

use time::{Date, Month, OffsetDateTime};

use crate::store::StoreError;

/// Microseconds since 1970, rounded down.
pub(in crate::store) fn unix_us(time: SystemTime) -> i64 {
    match time.duration_since(UNIX_EPOCH) {
        Ok(after) => i64::try_from(after.as_micros()).unwrap_or(i64::MAX),
        Err(before) => i64::try_from(before.duration().as_nanos().div_ceil(1_000)).map_or(i64::MIN, |us| -us),
    }
}

/// Such as `2026-01-31T10:00:00.000000Z`.
pub(in crate::store) fn time_text(unix_us: i64) -> Result<String, StoreError> {
    let date = date_text(unix_us.div_euclid(DAY_US))?;
    let seconds = unix_us.rem_euclid(DAY_US) / SECOND_US;
    let fraction = unix_us.rem_euclid(SECOND_US);
    Ok(format!("{date}T{:02}:{:02}:{:02}.{fraction:06}Z", seconds / 3_600, seconds / 60 % 60, seconds % 60))
}

/// Such as `2026-01-31`.
pub(in crate::store) fn date_text(unix_days: i64) -> Result<String, StoreError> {
    let julian_day = i32::try_from(unix_days.saturating_add(JULIAN_DAY_OF_1970)).ok();
    match julian_day.and_then(|day| Date::from_julian_day(day).ok()) {
        Some(date) if YEARS.contains(&date.year().into()) => {
            Ok(format!("{:04}-{:02}-{:02}", date.year(), u8::from(date.month()), date.day()))
        }
        _ => Err(StoreError::new("a time is outside of the years 1 to 9999; use NULL for `never`")),
    }
}

/// The microseconds since 1970 of those texts, and of SQLite's own `2026-01-31 10:00:00`.
pub(super) fn parse(text: &str) -> Option<i64> {
    let text = text.strip_suffix('Z').unwrap_or(text);
    let (date, time) = text.split_once(['T', ' ']).unwrap_or((text, "00:00:00"));
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    let [year, month, day] = numbers(date, '-', [YEARS, 1..13, 1..32])?;
    let [hour, minute, second] = numbers(time, ':', [0..24, 0..60, 0..60])?;

    let days = unix_days(year, month, day)?;
    if date_text(days).ok()? != date || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let fraction: i64 = format!("{fraction:0<6.6}").parse().ok()?;
    Some(days * DAY_US + (hour * 3_600 + minute * 60 + second) * SECOND_US + fraction)
}

fn numbers(text: &str, separator: char, ranges: [Range<i64>; 3]) -> Option<[i64; 3]> {
    let number = |(part, range): (&str, Range<i64>)| part.parse().ok().filter(|it| range.contains(it));
    text.splitn(3, separator).zip(ranges).map(number).collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// The days since 1970. `None` if there is no such date.
fn unix_days(year: i64, month: i64, day: i64) -> Option<i64> {
    let month = Month::try_from(u8::try_from(month).ok()?).ok()?;
    let date = Date::from_calendar_date(year.try_into().ok()?, month, day.try_into().ok()?).ok()?;
    Some(i64::from(date.to_julian_day()) - JULIAN_DAY_OF_1970)
}

/// The years that have four digits in both databases.
const YEARS: Range<i64> = 1..10_000;
/// That of its first day.
const JULIAN_DAY_OF_1970: i64 = OffsetDateTime::UNIX_EPOCH.to_julian_day() as i64;
/// PostgreSQL counts microseconds.
pub(super) const SECOND_US: i64 = 1_000_000;
/// Neither database has leap seconds.
pub(in crate::store) const DAY_US: i64 = 86_400 * SECOND_US;
