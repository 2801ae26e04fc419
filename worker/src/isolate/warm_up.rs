//! What is done before a process waits for its first run, so that the processes forked from it find code compiled,
//! modules loaded and caches filled.

use worker_protocol::{Language, Run};

use super::{Isolate, limits};
use crate::address_space::written_pages::WrittenPages;
use crate::address_space::{gaps, heap, program_pages, stack};

/// How often the warm-up evaluates what most runs have in common: until all that V8 would compile
/// better is compiled, so that no run pays for it.
const WARM_ROUNDS: usize = 6;

/// What many programs do with Node's modules.
const MODULES_AT_WORK: &str = include_str!("modules_at_work.js");

impl Isolate<'_, '_, '_> {
    /// Runs the prelude's representative work and a few evaluations, so that children find it
    /// compiled.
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
        self.load_modules();
        self.scope.low_memory_notification();
        self.garbage_is_collected();
        program_pages::forget_used_constants();
        self.evaluate_typical();
        self.prelude.start_run(self.scope, &Run::default());
        self.state.muted.set(false);
        self.constants_used = program_pages::used_constants();
        program_pages::share_with_forks(&self.constants_used);
        heap::start_afresh();
        gaps::close();
        self.written_pages = WrittenPages::of(|| {
            let run = Run {
                seed: vec![0; 32],
                code: "1 + 2".to_owned(),
                limits: Some(limits::defaults()),
                ..Run::default()
            };
            let done = self.run(&run, Language::Auto);
            drop(worker_protocol::encode(&done));
        });
        stack::drop_unused();
    }

    /// Loads the modules that many programs ask for. All are tried first, which compiles what they do, and what that
    /// leaves behind goes with them: those that stay are as nobody has used them.
    fn load_modules(&mut self) {
        self.prelude.begin_trial(self.scope);
        self.evaluate(MODULES_AT_WORK);
        self.prelude.end_trial(self.scope);
    }

    /// Evaluates what most runs have in common. None of it leaves a name behind.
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

    /// Evaluates code that fails only when it throws something itself.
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
