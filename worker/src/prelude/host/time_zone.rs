//! The local time zone of `Date`, `Intl` and `Temporal`. It is ICU's default, and thus part of the heap.

use std::ffi::{c_char, c_int, c_void};

/// `UCAL_GREGORIAN`
const GREGORIAN: c_int = 1;
/// The `UCalendarDateFields` of the year, month, day, hour, minute and second.
const FIELDS: [c_int; 6] = [1, 2, 5, 11, 12, 13];
/// The zones with three letters. ICU also takes Java's abbreviations, in which `BST` is Bangladesh.
const SHORT_NAMES: [&str; 13] = [
    "CET", "EET", "EST", "GMT", "HST", "MET", "MST", "PRC", "ROC", "ROK", "UCT", "UTC", "WET",
];

unsafe extern "C" {
    fn ucal_open_78(
        zone: *const u16,
        zone_length: i32,
        locale: *const c_char,
        kind: c_int,
        status: *mut c_int,
    ) -> *mut c_void;
    fn ucal_setMillis_78(calendar: *mut c_void, time_ms: f64, status: *mut c_int);
    fn ucal_get_78(calendar: *const c_void, field: c_int, status: *mut c_int) -> i32;
    fn ucal_close_78(calendar: *mut c_void);
}

/// Returns the local year, month (from 0), day, hour, minute and second of a time since 1970.
pub fn local_time(time_secs: i64) -> Option<[i32; 6]> {
    let mut status = 0;
    // SAFETY: a null zone selects the default. The calendar is used only between its creation and its release.
    let fields = unsafe {
        let calendar = ucal_open_78(
            std::ptr::null(),
            0,
            c"".as_ptr(),
            GREGORIAN,
            &raw mut status,
        );
        if calendar.is_null() {
            return None;
        }
        ucal_setMillis_78(calendar, time_secs as f64 * 1000.0, &raw mut status);
        let fields = FIELDS.map(|field| ucal_get_78(calendar, field, &raw mut status));
        ucal_close_78(calendar);
        fields
    };
    // A negative status is only a warning.
    (status <= 0).then_some(fields)
}

/// `setTimeZone(setting)`: selects the zone that a value of `TZ` names. Returns false, and changes nothing, if there is
/// no such zone.
pub fn set_time_zone(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let setting = arguments.get(0).to_rust_string_lossy(scope);
    let zone = zone_id(&setting);
    let is_abbreviation = zone.len() == 3 && !SHORT_NAMES.contains(&zone.as_str());
    let is_known = !is_abbreviation && v8::icu::set_default_time_zone(&zone);
    if is_known {
        scope.date_time_configuration_change_notification(v8::TimeZoneDetection::Skip);
    }
    result.set_bool(is_known);
}

/// Translates a value of `TZ` into ICU's name of the zone.
fn zone_id(setting: &str) -> String {
    let name = setting.strip_prefix(':').unwrap_or(setting);
    let name = name.strip_prefix("/usr/share/zoneinfo/").unwrap_or(name);
    // Code that restores an unset variable by assignment stores "undefined".
    let defaults = ["", "utc", "undefined", "/etc/localtime"];
    if defaults.contains(&name.to_ascii_lowercase().as_str()) {
        return "UTC".to_owned();
    }
    fixed_offset_id(name).unwrap_or_else(|| name.to_owned())
}

/// Translates a POSIX rule without summer time, such as `JST-9`. Its offset counts westwards, unlike ICU's.
fn fixed_offset_id(rule: &str) -> Option<String> {
    let offset = match rule.strip_prefix('<') {
        Some(quoted) => quoted.split_once('>')?.1,
        None => rule.trim_start_matches(|letter: char| letter.is_ascii_alphabetic()),
    };
    if rule.len() - offset.len() < 3 {
        return None;
    }
    let (sign, time) = match offset.strip_prefix('-') {
        Some(time) => ('+', time),
        None => ('-', offset),
    };
    let (hours, minutes) = time.split_once(':').unwrap_or((time, "0"));
    Some(
        match (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?) {
            (0, 0) => "UTC".to_owned(),
            (hours, minutes) => format!("GMT{sign}{hours:02}:{minutes:02}"),
        },
    )
}
