//! Builds a run's reply from its outcome, its files, its parts and its warnings.

use std::sync::Arc;
use std::time::Duration;

use common::offload;
use common::old_engine::EngineCapability;
use sessions::Scope;
use supervisor::Outcome;
use worker_protocol::Language;

use super::{StoredReply, outcome, script_hints, svg};
use crate::run::commands::script::ScriptOutcome;
use crate::run::connections::RunConnections;
use crate::run::context::CallMode;
use crate::run::drive::FinishGuard;
use crate::run::error::Error;
use crate::run::limits::Limits;
use crate::workspace::{Delivery, Workspace};

/// The first revision of the Python glue whose SQLAlchemy sends the types of parameters.
const TYPED_SQL_GLUE_REVISION: u32 = 3;

impl FinishGuard {
    /// Builds the caller's reply from the worker's outcome. Fails if the worker rejected the request's files. `cpu` is
    /// the CPU time that the execution has used.
    pub(in crate::run) async fn reply(
        &self,
        ended: Outcome,
        cpu: Duration,
        limits: &Limits,
    ) -> Result<StoredReply, Error> {
        self.reply_with(&self.workspace, ended, cpu, limits).await
    }

    /// Like [`Self::reply`], for a slice of a durable program, which has its own workspace.
    pub(in crate::run) async fn reply_with(
        &self,
        workspace: &Arc<Workspace>,
        ended: Outcome,
        cpu: Duration,
        limits: &Limits,
    ) -> Result<StoredReply, Error> {
        let mut delivery = Delivery::default();
        let mut random_state_packages = Vec::new();
        let warnings = &self.record.context.warnings;
        let is_paused = matches!(&ended, Outcome::Done(done) if done.paused.is_some());
        if let Outcome::Done(done) = &ended {
            // An older engine has run nothing, and a commit would put the script into the session's history.
            if limits.language == Language::Bash {
                ScriptOutcome::of(done)?;
            }
            for part in self.record.context.parts.iter() {
                part.check()?;
            }
            // An older engine has run nothing, and a commit would put the code into the session's history.
            if limits.language == Language::Python && !done.supports_python {
                return Err(sessions::PythonError::OldEngine.into());
            }
            if done.has_loaded_python && self.record.context.could_use_python_template {
                warnings.add(crate::run::python::slow_start_warning());
            }
            if limits.language == Language::Python && done.python_glue_revision == 0 && !is_paused {
                warnings.add(EngineCapability::PythonFixes.missing().to_owned());
            }
            if limits.language == Language::Python
                && done.python_glue_revision < TYPED_SQL_GLUE_REVISION
                && let Some(connections) = self.record.context.parts.find::<RunConnections>()
                && connections.table.has_used_postgres()
            {
                warnings.add(EngineCapability::TypedSqlParameters.missing().to_owned());
            }
            random_state_packages = sessions::bounded_package_names(&done.random_state_packages);
            let bytes_max = limits.run.result_bytes_max;
            let is_in_session = matches!(self.record.context.origin, Some(Scope::Session(_)));
            delivery = workspace
                .deliver(done, bytes_max, is_in_session, warnings)
                .await?;
            if self.record.context.cleanup.has_using && !done.supports_top_level_using {
                warnings.add(EngineCapability::TopLevelUsing.missing().to_owned());
            }
            if limits.language == Language::Bash
                && let Some(delivered) = &mut delivery.attachments
            {
                let discarded = std::mem::take(&mut Arc::make_mut(delivered).discarded);
                warnings.extend(crate::run::commands::discarded_warning(&discarded));
            }
        }
        self.record.context.call_log.repeats.end(warnings);
        let read_clock_or_random = match (&ended, &self.record.context.calls) {
            (Outcome::Done(done), CallMode::Repeated(_)) => done.read_clock_or_random,
            _ => None,
        };
        let result_bytes = match &ended {
            Outcome::Done(done) => done.result_json.as_ref().map_or(0, String::len),
            _ => 0,
        };
        let mut reply = if result_bytes <= offload::INLINE_BYTES_MAX {
            outcome::reply(ended, limits, &self.inner.config)
        } else {
            let (inner, limits) = (Arc::clone(&self.inner), *limits);
            let build = Box::new(move || outcome::reply(ended, &limits, &inner.config));
            offload::run(&workspace.owner, result_bytes, build).await
        };
        reply.read_clock_or_random = read_clock_or_random;
        script_hints::add_tools_hint(&mut reply, self.record.context.tools);
        if self.record.context.resembles_python {
            script_hints::add_python_hint(
                &mut reply,
                self.inner.config.python.is_some(),
                self.inner.commands.is_some(),
            );
        }
        reply.delivered = delivery.attachments;
        if !is_paused {
            outcome::report_undelivered(&mut reply, &delivery.undelivered);
        }
        reply.random_state_packages = random_state_packages;
        for part in self.record.context.parts.iter() {
            part.complete_reply(&mut reply, is_paused);
        }
        if is_paused {
            // The worker does not raise its warnings again in the next slice.
            warnings.extend(reply.warnings.iter().cloned());
        } else {
            self.record.attach_warnings(&mut reply);
        }
        if !is_paused && let Some(svg) = svg::source(&reply) {
            // Boxed because this future is large and rarely needed.
            Box::pin(self.add_png(&mut reply, svg, cpu, limits)).await;
        }
        Ok(reply)
    }
}
