//! The code that exercises each V8 hook. `worker/src/arch/dispatch.rs` needs no probe, because it is itself a check
//! that runs before the base image is captured.

use super::Purpose;

/// Code whose output shows whether a hook works.
pub struct Probe {
    pub hook: &'static str,
    pub source_file: &'static str,
    pub purpose: Purpose,
    /// Consecutive runs of one session.
    pub scripts: &'static [&'static str],
    pub expected: &'static str,
}

pub const PROBES: &[Probe] = &[
    Probe {
        hook: "debug::EvaluateGlobal",
        source_file: "isolate/repl.rs",
        purpose: Purpose::Correctness,
        scripts: &[
            "let value = await 1; const read = () => value",
            "let value = await 2; console.log(read())",
        ],
        expected: "2",
    },
    Probe {
        hook: "debug::GlobalLexicalScopeNames",
        source_file: "isolate/repl.rs",
        purpose: Purpose::Correctness,
        scripts: &["let value = 1", "var value = 2; console.log(value)"],
        expected: "2",
    },
    Probe {
        hook: "Isolate::CurrentReferrerScript",
        source_file: "isolate/shadowing/visibility.rs",
        purpose: Purpose::Correctness,
        scripts: &[
            "const URL = 1; var isNaN = 2",
            "const code = 'typeof URL + typeof isNaN'; console.log(eval(code), require('vm').runInThisContext(code))",
        ],
        expected: "numbernumber functionfunction",
    },
    Probe {
        hook: "Context::Lookup",
        source_file: "isolate/shadowing/visibility.rs",
        purpose: Purpose::Correctness,
        scripts: &[
            "const URL = 1",
            "const code = 'with ({}) typeof URL'; console.log(eval(code), require('vm').runInThisContext(code))",
        ],
        expected: "number function",
    },
    Probe {
        hook: "ScriptContextTable::Lookup",
        source_file: "isolate/names.rs",
        purpose: Purpose::Correctness,
        scripts: &[
            "const value = 1; const read = () => value",
            "let value = 2",
            "value++; console.log(read())",
        ],
        expected: "3",
    },
    Probe {
        hook: "Runtime_StoreGlobalNoHoleCheckForReplLetOrConst",
        source_file: "isolate/names.rs",
        purpose: Purpose::Correctness,
        // The loop makes V8 optimize `read` for the first value.
        scripts: &[
            "let value = 1; function read() { return value }",
            "Array.from({ length: 100_000 }, read).length",
            "const value = 2; console.log(read())",
        ],
        expected: "2",
    },
    Probe {
        hook: "JSObject::SetOwnPropertyIgnoreAttributes",
        source_file: "isolate/names.rs",
        purpose: Purpose::Correctness,
        scripts: &["var value = 1", "const value = 2; console.log(value)"],
        expected: "2",
    },
    Probe {
        hook: "Isolate::SetStackLimit",
        source_file: "isolate/limits.rs",
        purpose: Purpose::Correctness,
        // Each argument takes 8 bytes of the stack, so the calls need 2.4 and 4.8 MB.
        scripts: &["for (const count of [300_000, 600_000]) {
                try { console.log(((...all) => all.length)(...Array(count))) } catch (error) { console.log(error.name) }
            }"],
        expected: "300000 RangeError",
    },
    Probe {
        hook: "Isolate::RequestInterrupt",
        source_file: "isolate/deadline.rs",
        purpose: Purpose::Correctness,
        scripts: &["console.log('interrupt'); for (;;);"],
        expected: "interrupted in line 1",
    },
    Probe {
        hook: "Isolate::use_optimizer",
        source_file: "prelude/host/vm/timeout.rs",
        purpose: Purpose::Correctness,
        // A script that finishes late also throws the timeout error, so the error alone proves nothing.
        scripts: &["var outcome = 'stopped';
            try {
                require('node:vm').runInThisContext(`for (let i = 0; i < 1e9; i++); outcome = 'finished'`, { timeout: 5 });
            } catch (error) { console.log(error.code, outcome) }"],
        expected: "ERR_SCRIPT_EXECUTION_TIMEOUT stopped",
    },
    Probe {
        hook: "promise reactions",
        source_file: "prelude/host/promise_graph.rs",
        purpose: Purpose::Correctness,
        // A run lasts until a `sleep` ends only if the worker finds a path from it to an async function.
        scripts: &[
            "function start(name, promise) { (async () => { await promise; console.log(name) })() }",
            "start('await', sleep(1))",
            "start('then', sleep(1).then(() => {}))",
            "start('all', Promise.all([sleep(1)]))",
            "start('allSettled', Promise.allSettled([sleep(1)]))",
            "start('race', Promise.race([sleep(1), (async () => { await sleep(60_000); console.log('lost') })()]))",
            "start('older', (() => { const wait = sleep(1), first = wait.then(); wait.then(); return first })())",
            "start('rejected', new Promise((resolve) => sleep(1).then(JSON.parse).catch(resolve)))",
            "start('closure', new Promise((resolve) => sleep(1).then(() => resolve())))",
            "start('cell', (() => { let done; sleep(1).then(() => done()); return new Promise((resolve) => done = resolve) })())",
            "start('generator', (async function* () { await sleep(1) })().next())",
            "start('fromAsync', Array.fromAsync([sleep(1)]))",
            "start('any', Promise.any([Promise.reject(), sleep(1), (async () => { await sleep(60_000); console.log('lost') })()]))",
            "start('try', Promise.try(sleep, 1))",
            "start('subclass', (class extends Promise {}).resolve(sleep(1)).then(() => {}))",
            "void sleep(60_000).then(() => console.log('abandoned'))",
        ],
        expected: "await then all allSettled race older rejected closure cell generator fromAsync any try subclass",
    },
    Probe {
        hook: "StackPool::GetOrAllocate",
        source_file: "isolate/wasm_stacks.rs",
        purpose: Purpose::Correctness,
        // `f()` calls its import, which suspends. Each round takes more stacks than the pool keeps.
        scripts: &["const hex = '0061736d010000000105016000017f020701016d0167000003020100070501016600010a0601040010000b';
            const imports = { m: { g: new WebAssembly.Suspending(async () => 1) } };
            const { f } = new WebAssembly.Instance(new WebAssembly.Module(Buffer.from(hex, 'hex')), imports).exports;
            for (let round = 0; round < 3; round++) {
                const results = await Promise.all(Array.from({ length: 20 }, WebAssembly.promising(f)));
                console.log(results.reduce((sum, result) => sum + result));
            }"],
        expected: "20 20 20",
    },
    Probe {
        hook: "SemiSpaceNewSpace::Grow",
        source_file: "isolate/young_generation.rs",
        purpose: Purpose::Tuning,
        // Survivors make V8 grow the young generation. Its size is then the most garbage that accumulates.
        scripts: &["const used = () => process.memoryUsage().heapUsed;
            const survivors = Array.from({ length: 5000 }, () => Array(1000));
            let garbage, low = Infinity, growth = 0;
            for (let i = 0; i < 5000; i++) {
                garbage = Array(1000);
                low = Math.min(low, used());
                growth = Math.max(growth, used() - low);
            }
            console.log(growth < 6e6 ? 'small' : `${growth} bytes`)"],
        expected: "small",
    },
    Probe {
        hook: "Heap::CollectGarbage",
        source_file: "isolate/old_generation.rs",
        purpose: Purpose::Tuning,
        // 8 MB are live at a time, and 160 MB become garbage after they have reached the old generation.
        scripts: &["const live = [];
            let peak = 0;
            for (let i = 0; i < 20_000; i++) {
                live[i % 1000] = Array(1000);
                if (i % 100 === 0) peak = Math.max(peak, process.memoryUsage().heapUsed);
            }
            console.log(peak < 100e6 ? 'collected' : `${peak} bytes`)"],
        expected: "collected",
    },
];
