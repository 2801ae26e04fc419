//! The JSON body of a request to create a task.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::caller::Caller;
use common::config::RunOptions;
use common::util::raw_json;
use common::with_run_options;
use runs::client_tools::ClientTool;
use runs::run::ScriptOptionsError;
use runs::workspace::{FileContents, FilePath};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tasks::{NewTask, When};
use utoipa::ToSchema;

use super::{ExecutionRequestBody, LanguageName, Overlap, ValidationError};

/// Default delay before the first retry of a task, in milliseconds.
const BACKOFF_MS: u64 = 1000;
/// Default maximum delay between retries, in milliseconds.
const BACKOFF_MS_MAX: u64 = 60_000;

with_shared_fields! {
    /// A task: code that runs even if nodes fail.
    #[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema, ToSchema)]
    #[serde(deny_unknown_fields)]
    #[schema(example = json!({
        "code": "input.n * 2",
        "input": {"n": 21},
        "delay_ms": 60000,
        "retries": 3,
        "labels": {"team": "billing"}
    }))]
    pub struct NewTaskBody {
        ..code
        {
            /// The session to run in. Its changes and the task's result are committed atomically.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schema(min_length = 1, max_length = 256)]
            pub session: Option<String>,
        }
        ..starting_state
    } then {
        /// Functions that the code can call as `tools.NAME()`. Clients claim the calls at `/api/tasks/{id}/calls/claim`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(skip)]
        pub tools: Option<Vec<ClientTool>>,
        /// A name for lists and search. It need not be unique.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(min_length = 1, max_length = 128)]
        pub name: Option<String>,
        /// Earliest start time (RFC 3339). Excludes `delay_ms` and `cron`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(format = DateTime)]
        pub run_at: Option<String>,
        /// Delay before the start, in milliseconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub delay_ms: Option<u64>,
        /// A recurring schedule: five cron fields (minute, hour, day of month, month, day of week), or six with seconds
        /// first. Each occurrence creates a task.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub cron: Option<String>,
        /// IANA time zone for `cron`. Default: UTC.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub time_zone: Option<String>,
        /// The latest missed `cron` occurrence still creates a task, unless it is more than this many milliseconds
        /// late. Default: no limit.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(minimum = 1)]
        pub late_ms_max: Option<u64>,
        /// `skip`: skip a `cron` occurrence while the previous task is unfinished.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub overlap: Option<Overlap>,
        /// Fail the task if unfinished this long after it was due, such as `90s` or `30d`. `timeout_ms` applies between
        /// two steps.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub deadline: Option<String>,
        /// Maximum retries after the code fails (default 0, at most 100). Attempts lost to node failures do not count.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(maximum = 100)]
        pub retries: Option<u32>,
        /// Delay before a retry in milliseconds, doubled each time. Default: 1000.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backoff_ms: Option<u64>,
        /// Limit of the doubling in milliseconds. Default: 60000.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backoff_ms_max: Option<u64>,
        /// Up to 16 key-value pairs for filtering.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub labels: BTreeMap<String, String>,
        /// Makes retries safe: for one day, the same key and request return the same task.
        /// Equivalent to the `Idempotency-Key` header.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(min_length = 1, max_length = 255)]
        pub idempotency_key: Option<String>,
    }
}

impl NewTaskBody {
    /// Validates the body and converts it into a [`NewTask`].
    ///
    /// # Errors
    /// Fields conflict, or a field such as `run_at` or `deadline` has an invalid value.
    pub fn into_task(self, caller: &Caller) -> Result<NewTask, ValidationError> {
        let when = self.when()?;
        let deadline = self
            .deadline
            .as_deref()
            .map(common::util::duration::parse)
            .transpose()?;
        let run_options = RunOptions::from(&self);
        let mut request = ExecutionRequestBody {
            session: self.session,
            tools: self.tools,
            idempotency_key: self.idempotency_key,
            ..run_options.into()
        };
        move_shared_fields!(code, starting_state: self => request);
        let request = request.into_request(caller)?;
        if request.separates_console_output() {
            return Err(ScriptOptionsError::SeparateOutputInTask.into());
        }
        Ok(NewTask {
            name: self.name,
            requires: Vec::new(),
            holds_session: false,
            request,
            when,
            retries: self.retries.unwrap_or(0),
            backoff_ms: self.backoff_ms.unwrap_or(BACKOFF_MS),
            backoff_ms_max: self.backoff_ms_max.unwrap_or(BACKOFF_MS_MAX),
            labels: self.labels,
            deadline_ms: deadline.map_or(0, |it| it.as_millis() as u64),
            skips_overlap: self.overlap == Some(Overlap::Skip),
        })
    }

    fn when(&self) -> Result<When, ValidationError> {
        let given = [
            ("run_at", self.run_at.is_some()),
            ("delay_ms", self.delay_ms.is_some()),
            ("cron", self.cron.is_some()),
        ];
        let mut given = given.into_iter().filter(|(_, given)| *given);
        if let (Some((field, _)), Some((other, _))) = (given.next(), given.next()) {
            return Err(ValidationError::Both { field, other });
        }
        if self.cron.is_none() {
            let stray = [
                ("time_zone", self.time_zone.is_some()),
                ("late_ms_max", self.late_ms_max.is_some()),
                ("overlap", self.overlap.is_some()),
            ];
            if let Some((field, _)) = stray.into_iter().find(|(_, given)| *given) {
                return Err(ValidationError::Needs {
                    field,
                    other: "cron",
                });
            }
        }
        Ok(match (&self.run_at, self.delay_ms, &self.cron) {
            (Some(text), _, _) => {
                let time = cluster::schedule::time_ms(text);
                When::At(time.ok_or(ValidationError::Time { field: "run_at" })?)
            }
            (_, Some(ms), _) => When::After(ms),
            (_, _, Some(cron)) => When::Cron {
                cron: cron.clone(),
                time_zone: self.time_zone.clone().unwrap_or_default(),
                late_ms_max: self.late_ms_max.unwrap_or(0),
            },
            _ => When::Now,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn when(json: &str) -> Result<When, ValidationError> {
        let text = format!("{{\"code\":\"1\"{json}}}");
        let body: NewTaskBody = serde_json::from_str(&text).expect("valid JSON");
        body.into_task(&Caller::anonymous_admin())
            .map(|task| task.when)
    }

    #[test]
    fn schedule_fields_are_mutually_exclusive() {
        assert_eq!(when(""), Ok(When::Now));
        assert_eq!(when(",\"delay_ms\":5"), Ok(When::After(5)));
        let at = when(",\"run_at\":\"1970-01-01T01:00:01+01:00\"");
        assert_eq!(at, Ok(When::At(1000)));
        assert!(when(",\"run_at\":\"tomorrow\"").is_err());
        assert!(when(",\"delay_ms\":5,\"cron\":\"* * * * *\"").is_err());
        assert!(when(",\"time_zone\":\"UTC\"").is_err());
        let cron = when(",\"cron\":\"* * * * *\",\"late_ms_max\":7").expect("valid schedule");
        assert!(matches!(cron, When::Cron { late_ms_max: 7, .. }));
    }
}
