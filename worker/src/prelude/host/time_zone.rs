//! The local time zone of `Date`, `Intl` and `Temporal`. It is ICU's default, and thus part of the heap.

/// `setTimeZone(setting)`: selects the zone that a value of `TZ` names. Returns false, and changes nothing, if there is
/// no such zone.
pub fn set_time_zone(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let setting = arguments.get(0).to_rust_string_lossy(scope);
    let is_known = v8::icu::set_default_time_zone(&zone_id(&setting));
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
