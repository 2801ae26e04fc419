//! Converts a zone from the TZif format (RFC 8536) to the form in which ICU describes it.

use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneOffsetInfo};

const HOUR_SECS: i32 = 3600;
const DAY_SECS: i32 = 24 * HOUR_SECS;
/// The start of 2200. Every zone follows only its yearly rule by then.
const HORIZON: Timestamp = Timestamp::constant(7_258_118_400, 0);

#[derive(Clone, Copy, PartialEq)]
pub struct Offsets {
    pub standard_secs: i32,
    pub saving_secs: i32,
}

/// The two changes that repeat in every year from `first_year`.
pub struct YearlyRule {
    pub first_year: i16,
    pub standard_secs: i32,
    /// The arguments of ICU's `SimpleTimeZone`: five for the start of summer time, five for its end, and the saving.
    pub fields: Vec<i32>,
}

pub struct ZoneRules {
    pub initial: Offsets,
    /// Unix times, and the offsets from then on.
    pub transitions: Vec<(i64, Offsets)>,
    pub yearly: Option<YearlyRule>,
}

impl ZoneRules {
    pub fn parse(name: &str, tzif: &[u8]) -> Self {
        let zone = TimeZone::tzif(name, tzif).expect("valid TZif data");
        let yearly = yearly_rule(&zone, tzif);
        let end_year = yearly.as_ref().map_or(i16::MAX, |rule| rule.first_year);
        let initial = Offsets {
            standard_secs: zone.to_offset(Timestamp::MIN).seconds(),
            saving_secs: 0,
        };
        let mut current = initial;
        let mut transitions = Vec::new();
        let times = zone
            .following(Timestamp::MIN)
            .map(|transition| transition.timestamp());
        for time in times.take_while(|&time| time < HORIZON && year_of(time) < end_year) {
            let next = offsets(&zone.to_offset_info(time), current);
            if next != current {
                transitions.push((time.as_second(), next));
            }
            current = next;
        }
        Self {
            initial,
            transitions,
            yearly,
        }
    }

    /// ICU's names of zones are older than these rules. If a zone has made its summer time permanent, "PST" would denote
    /// the wrong offset, so its new standard time is described as the daylight time of the former one.
    pub fn keep_standard_offset(&mut self, former_secs: i32) {
        if let (None, Some((_, last))) = (&self.yearly, self.transitions.last_mut())
            && last.saving_secs == 0
            && last.standard_secs == former_secs + HOUR_SECS
        {
            *last = Offsets {
                standard_secs: former_secs,
                saving_secs: HOUR_SECS,
            };
        }
        self.transitions.dedup_by_key(|(_, offsets)| *offsets);
    }
}

fn year_of(time: Timestamp) -> i16 {
    TimeZone::UTC.to_datetime(time).year()
}

/// TZif has only the total offset. The saving follows from the previous standard time, unless that changed as well.
fn offsets(info: &TimeZoneOffsetInfo, previous: Offsets) -> Offsets {
    let total_secs = info.offset().seconds();
    let saving_secs = match total_secs - previous.standard_secs {
        _ if info.dst().is_std() => 0,
        difference @ 1..=7200 => difference,
        _ => HOUR_SECS,
    };
    Offsets {
        standard_secs: total_secs - saving_secs,
        saving_secs,
    }
}

/// The last line of a TZif file is a POSIX rule, such as `CET-1CEST,M3.5.0,M10.5.0/3`.
fn yearly_rule(zone: &TimeZone, tzif: &[u8]) -> Option<YearlyRule> {
    let footer = std::str::from_utf8(tzif.rsplit(|&byte| byte == b'\n').nth(1)?).ok()?;
    let (start, end) = footer.split_once(",M")?.1.split_once(",M")?;
    let repeating = TimeZone::posix(footer).expect("a valid POSIX rule");
    let changes = |zone| {
        TimeZone::preceding(zone, HORIZON).map(|change| (change.timestamp(), change.offset()))
    };
    let ((regular_since, _), _) = changes(zone)
        .zip(changes(&repeating))
        .take_while(|(actual, predicted)| actual == predicted)
        .last()?;
    let totals: Vec<_> = changes(&repeating)
        .take(2)
        .map(|(_, offset)| offset.seconds())
        .collect();
    let saving_secs = (totals[0] - totals[1]).abs();
    Some(YearlyRule {
        first_year: year_of(regular_since) + 1,
        standard_secs: totals[0].min(totals[1]),
        fields: [&date_fields(start)[..], &date_fields(end), &[saving_secs]].concat(),
    })
}

/// Converts `MONTH.WEEK.WEEKDAY[/TIME]` to "the first such weekday on or after a day, at a local time".
fn date_fields(text: &str) -> [i32; 5] {
    const MONTH_DAYS: [i32; 12] = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    const LAST_WEEK: i32 = 5;
    const LOCAL_TIME: i32 = 0;
    let number = |digits: &str| digits.parse::<i32>().expect("a number in a POSIX rule");
    let (date, time) = text.split_once('/').unwrap_or((text, "2"));
    let [month, week, weekday] = date.split('.').map(number).collect::<Vec<_>>()[..] else {
        panic!("unexpected date in a POSIX rule: {text}");
    };
    let sign = if time.starts_with('-') { -1 } else { 1 };
    let parts = time.split(':').zip([HOUR_SECS, 60, 1]);
    let time_secs: i32 = parts
        .map(|(digits, unit_secs)| sign * number(digits).abs() * unit_secs)
        .sum();
    // ICU accepts only times from 0:00 to 24:00.
    let extra_days = if time_secs == DAY_SECS {
        0
    } else {
        time_secs.div_euclid(DAY_SECS)
    };
    let first_day = if week == LAST_WEEK {
        MONTH_DAYS[month as usize - 1] - 6
    } else {
        7 * week - 6
    };
    [
        month - 1,
        first_day + extra_days,
        -1 - (weekday + extra_days).rem_euclid(7),
        time_secs - extra_days * DAY_SECS,
        LOCAL_TIME,
    ]
}
