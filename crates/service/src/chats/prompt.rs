//! The system prompt that describes a chat's tools to its model.

use base::erased::boxed;
use common::config::CommandsConfig;
use common::util::duration;
use runs::run::Language;

use super::{Chat, Error};

const INTRODUCTION: &str = "You can run code in this chat's own sandbox. The working directory is /workspace, which \
    holds the files that the user attaches. Save results there. The user sees a file or a chart only after you call \
    display_file with its path, which also lets them download it. Never link to a file.";

impl Chat {
    /// Describes the languages, packages, hosts and limits that the chat's code has.
    ///
    /// # Errors
    /// The node has no sessions, or the cluster cannot be read.
    #[boxed]
    pub async fn prompt(&self) -> Result<String, Error> {
        let config = &self.services.config;
        let python = config.run.python.as_ref().map(|_| Language::Python);
        let code_tool = self.services.code_tool();
        let mut sections = vec![INTRODUCTION.to_owned()];
        for language in [python, Some(Language::Auto)] {
            let Some(language) = language else { continue };
            let request = self.request(language, String::new());
            let tool = code_tool.define(&self.caller, request).await?;
            sections.push(format!("{}: {}", tool.name, tool.description));
        }
        sections.extend(config.commands.as_ref().map(describe_commands));
        Ok(sections.join("\n\n"))
    }
}

fn describe_commands(config: &CommandsConfig) -> String {
    let network = if config.allow_net.is_empty() {
        "There is no network."
    } else {
        "Allowed hosts are reachable through HTTPS_PROXY."
    };
    let timeout = duration::exact(u64::try_from(config.timeout.as_millis()).unwrap_or(u64::MAX));
    format!(
        "run_command: Runs a bash command on the same files, for at most {timeout}. Its processes end with it. {network}"
    )
}
