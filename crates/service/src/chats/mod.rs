//! The chats of Open WebUI. Each is one session, which the people in it never name.
//!
//! * `id`: the session of a person's chat; `owners`: the owner of that session.
//! * `path`: the paths that people and models write.
//! * `run`: the model's code; `prompt`: what the model reads about it.
//! * `files`: the file pane; `read`: a file's contents as text or as an image; `save`: the pane's editor.

mod error;
mod files;
mod id;
mod owners;
mod path;
mod prompt;
mod read;
mod run;
mod save;

use common::caller::Caller;
use runs::run::{ExecutionRequest, Language};
use sessions::{PYTHON_TEMPLATE, SessionOptions, Target};

pub use self::error::Error;
pub use self::files::{FileSearch, FoundFile};
pub use self::id::ChatId;
pub use self::owners::ChatMover;
pub use self::path::{parse_path, shown_path};
pub use self::read::{Contents, LineRange};
use super::Services;

/// One chat of one person. Every operation addresses its session and no other.
pub struct Chat {
    services: Services,
    caller: Caller,
    id: ChatId,
}

impl Chat {
    /// The chat `id` among those of the caller's people. Its session need not exist.
    ///
    /// # Errors
    /// The cluster cannot be read, or the chat cannot be moved to its person.
    pub async fn open(services: Services, caller: Caller, id: ChatId) -> Result<Self, Error> {
        let caller = Box::pin(owners::caller_in_chat(&services.cluster, caller, &id)).await?;
        Ok(Self {
            services,
            caller,
            id,
        })
    }

    /// The name of the chat's session.
    pub fn session(&self) -> &str {
        self.id.session()
    }

    /// Most chats begin with an upload, after which Python would have to load its interpreter.
    fn template(&self) -> Option<&'static str> {
        let python = self.services.config.run.python.as_ref();
        python.map(|_| PYTHON_TEMPLATE)
    }

    fn request(&self, language: Language, code: String) -> ExecutionRequest {
        ExecutionRequest {
            code,
            language,
            target: Some(Target::Session(self.caller.name(self.session()))),
            template: self.template().map(str::to_owned),
            ..ExecutionRequest::new(&self.caller)
        }
    }

    /// Creates the session if it needs an idle timeout. Otherwise, the first change creates it.
    async fn prepare_session(&self) -> Result<(), sessions::Error> {
        let Some(idle_secs) = self.services.config.open_webui.idle_secs() else {
            return Ok(());
        };
        let sessions = self.services.executions.sessions()?;
        match sessions.require(&self.caller, self.session()).await {
            Err(sessions::Error::NotFound { .. }) => {}
            found => return found.map(drop),
        }
        sessions
            .require_open_name(&self.caller.name(self.session()))
            .await?;
        let options = SessionOptions {
            idle_secs: Some(idle_secs),
            ..SessionOptions::default()
        };
        let name = self.session().to_owned();
        let created =
            sessions.create_from_template(&self.caller, name, self.template(), Some(options));
        match created.await {
            Ok(_) | Err(sessions::Error::Exists { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
