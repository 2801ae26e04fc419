//! The forecast of a node's disk, for `admin status` and the console.

use cluster::proto::{DiskForecast, NamedBytes};
use serde::Serialize;
use utoipa::ToSchema;

use super::rough_duration;

const YEAR_SECS: u64 = 365 * 86_400;

/// The trend of a node's disk over the last six hours.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct DiskForecastBody {
    /// Time until writes are refused; `null` unless the free bytes or inodes are shrinking. In a node's first six hours,
    /// also `null` if that time is more than eight times its uptime.
    full_in_secs: Option<u64>,
    /// Growth of the used space, including that of other programs.
    bytes_per_hour: i64,
    /// Growth of the used inodes; `null` if the file system reports no count.
    inodes_per_hour: Option<i64>,
    /// The largest parts of the data directory.
    largest_parts: Vec<DiskUser>,
    /// The largest sessions; only on the leader, and with less than 30 days left.
    largest_sessions: Vec<DiskUser>,
    /// The same as text.
    pub summary: String,
}

/// Something that occupies a disk.
#[derive(Clone, Debug, Serialize, ToSchema)]
struct DiskUser {
    /// Its name.
    name: String,
    /// Its size.
    bytes: u64,
}

impl From<&DiskForecast> for DiskForecastBody {
    fn from(forecast: &DiskForecast) -> Self {
        let mut summary = match forecast.full_in_secs {
            Some(secs @ ..YEAR_SECS) if forecast.inodes_low_in_secs == Some(secs) => format!(
                "full in {} at {} inodes per hour, counting all programs",
                rough_duration(secs),
                forecast.inodes_per_hour()
            ),
            Some(secs @ ..YEAR_SECS) => format!(
                "full in {} at {} MiB per hour, counting all programs",
                rough_duration(secs),
                forecast.bytes_per_hour >> 20
            ),
            _ => match forecast.partial_secs {
                Some(secs) => format!(
                    "no forecast yet, after {} of measurements",
                    rough_duration(secs)
                ),
                None => "not full within a year".to_owned(),
            },
        };
        for (title, users) in [
            ("parts", &forecast.largest_parts),
            ("sessions", &forecast.largest_sessions),
        ] {
            let sizes: Vec<_> = users
                .iter()
                .map(|user| format!("{} ({} MiB)", user.name, user.bytes >> 20))
                .collect();
            if !sizes.is_empty() {
                summary.push_str(&format!("; largest {title}: {}", sizes.join(", ")));
            }
        }
        let to_user = |user: &NamedBytes| DiskUser {
            name: user.name.clone(),
            bytes: user.bytes,
        };
        Self {
            full_in_secs: forecast.full_in_secs,
            bytes_per_hour: forecast.bytes_per_hour,
            inodes_per_hour: forecast.inodes_per_hour,
            largest_parts: forecast.largest_parts.iter().map(to_user).collect(),
            largest_sessions: forecast.largest_sessions.iter().map(to_user).collect(),
            summary,
        }
    }
}
