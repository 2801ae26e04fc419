//! Warms up the isolate before the first run, so that forked processes start with compiled code, loaded modules and
//! filled caches.

use worker_protocol::{Language, Run};

use super::{Isolate, limits};
use crate::address_space::written_pages::{TypicalPages, WrittenPages};
use crate::address_space::{gaps, heap, program_pages, stack};

/// How many times the warm-up evaluates the typical snippets. This is enough for V8 to finish tiering up the common
/// code, so that no run pays for it.
const WARM_ROUNDS: usize = 6;

/// A script that exercises common uses of Node's built-in modules.
const MODULES_AT_WORK: &str = include_str!("modules_at_work.js");

/// A script that exercises the common global APIs whose first use is slow.
const COMMON_APIS: &str = include_str!("common_apis.js");

/// A script that processes a few thousand objects.
const LARGE_RUN: &str = include_str!("large_run.js");

impl Isolate<'_, '_, '_> {
    /// Runs the prelude's warm-up and some typical evaluations, so that forked children inherit the compiled code.
    pub fn warm_up(&mut self) {
        self.state.muted.set(true);
        self.prelude.start_run(
            self.scope,
            &Run {
                input_json: Some("{\"warm\":[1,2,3]}".to_owned()),
                ..Run::default()
            },
        );
        self.prelude.warm_up(self.scope);
        for _ in 0..WARM_ROUNDS {
            self.evaluate_typical();
        }
        self.evaluate(COMMON_APIS);
        self.load_modules();
        // This import declares no name.
        self.evaluate("import 'node:path'");
        self.scope.low_memory_notification();
        self.reset_gc_baseline();
        program_pages::drop_constant_pages();
        self.evaluate_typical();
        self.prelude.start_run(self.scope, &Run::default());
        self.state.muted.set(false);
        self.constants_used = program_pages::used_constants();
        program_pages::share_with_forks(&self.constants_used);
        heap::discard_free_blocks();
        gaps::close();
        self.written_pages = TypicalPages {
            large_run: self.pages_written_by(LARGE_RUN),
            small_run: self.pages_written_by("1 + 2"),
        };
        stack::drop_unused();
    }

    /// Runs `code` in a helper process.
    fn pages_written_by(&mut self, code: &str) -> WrittenPages {
        WrittenPages::record(|| {
            // The helper shares this process's channel.
            self.state.muted.set(true);
            let run = Run {
                seed: vec![0; 32],
                code: code.to_owned(),
                limits: Some(limits::defaults()),
                ..Run::default()
            };
            drop(worker_protocol::encode(&self.run_stateless(&run)));
        })
    }

    /// Preloads the commonly used modules. All modules are first exercised in a trial to compile their code. The trial
    /// instances and their side effects are then discarded, so the preloaded modules are pristine.
    fn load_modules(&mut self) {
        self.prelude.begin_trial(self.scope);
        self.evaluate(MODULES_AT_WORK);
        self.prelude.end_trial(self.scope);
    }

    /// Evaluates snippets that cover the paths common to most runs. None of them defines a global.
    fn evaluate_typical(&mut self) {
        for code in [
            "1 + 2",
            "Promise.resolve(1)",
            "{ const warm = await 1; warm }",
            "throw new Error('warm')",
            "console.log('warm', [1], { a: 1 }); ({ a: [1] })",
        ] {
            self.evaluate(code);
        }
        self.scope.perform_microtask_checkpoint();
    }

    /// Evaluates warm-up code, and asserts that it fails if and only if it starts with `throw`.
    fn evaluate(&mut self, code: &str) {
        let run = Run {
            code: code.to_owned(),
            ..Run::default()
        };
        let done =
            self.evaluator(|evaluator| evaluator.evaluate_and_drain(&run, Language::JavaScript));
        assert!(
            done.error.is_some() == code.starts_with("throw"),
            "{code}: {done:?}"
        );
    }
}
