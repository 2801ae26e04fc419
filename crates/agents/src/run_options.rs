//! The limits and allowlists of the code and commands that an agent runs.

use common::caller::Caller;
use common::config::HostEntry;
use runs::run::{Allowlists, ExecutionRequest, RunOptions};

use super::record::AgentSettings;
use super::{Agents, Error, NewAgent};

impl Agents {
    /// Validates a new agent's options, and splits them into those for its workspace and those for its settings. The
    /// allowlists belong to the workspace so that its forks inherit them.
    pub(super) fn split_run_options(
        &self,
        caller: &Caller,
        new: &NewAgent,
    ) -> Result<(Allowlists, RunOptions), Error> {
        let mut options = RunOptions::from(new);
        HostEntry::list(options.allow_net.as_deref().unwrap_or_default())
            .map_err(|error| Error::invalid("allow_net", format!("`allow_net`: {error}")))?;
        Allowlists::check_tools(options.allow_tools.as_deref())
            .map_err(|error| Error::invalid("allow_tools", format!("`allow_tools`: {error}")))?;
        let allowlists = Allowlists::of(options.allow_net.take(), options.allow_tools.take());
        let request = ExecutionRequest {
            options,
            ..ExecutionRequest::new(caller)
        };
        self.0.parts.executions.runs().check(&request)?;
        Ok((allowlists, request.options))
    }
}

impl AgentSettings {
    /// Applies the agent's options to a `run_js` or `bash` call. The model may shorten the timeout, but not extend it.
    pub fn apply_run_options(&self, request: &mut ExecutionRequest) {
        let timeouts_ms = [
            request.options.limits.timeout_ms,
            self.run_options.limits.timeout_ms,
        ];
        request.options.clone_from(&self.run_options);
        request.options.limits.timeout_ms = timeouts_ms.into_iter().flatten().min();
    }
}
