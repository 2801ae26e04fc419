//! Finds the consumers of a pending promise by reading the reactions that V8 has recorded on it.
//!
//! Neither JavaScript nor V8's API exposes reactions. Promise hooks or wrappers around `then` and `Promise.race` would
//! slow down all code and could be observed by it. Reading the heap costs nothing until a program waits.
//!
//! The offsets are those of the pinned V8 without pointer compression (`src/objects/{js-promise,promise,js-function,
//! js-generator,fixed-array,contexts,shared-function-info}.h`). Nothing here allocates on V8's heap, so no object moves meanwhile.

use core::ffi::{CStr, c_char, c_int};
use std::collections::BTreeSet;

/// The index of each field in its object, in words. Word 0 is the object's map.
mod field {
    pub const MAP: usize = 0;
    pub const PROMISE_REACTIONS: usize = 3;
    pub const REACTION_NEXT: usize = 2;
    pub const REACTION_ON_REJECTED: usize = 3;
    pub const REACTION_ON_FULFILLED: usize = 4;
    pub const REACTION_DERIVED: usize = 5;
    pub const CAPABILITY_PROMISE: usize = 1;
    pub const FUNCTION_SHARED: usize = 4;
    pub const FUNCTION_CONTEXT: usize = 5;
    pub const SHARED_BUILTIN_ID: usize = 2;
    pub const GENERATOR_FUNCTION: usize = 3;
    /// The saved arguments and variables of a suspended function.
    pub const GENERATOR_REGISTERS: usize = 9;
    pub const ARRAY_FIRST_ELEMENT: usize = 2;
    /// The promise of an async function, or the first request of an async generator.
    pub const GENERATOR_OUTPUT: usize = 11;
    pub const REQUEST_NEXT: usize = 1;
    pub const REQUEST_PROMISE: usize = 4;
    pub const CONTEXT_LENGTH: usize = 1;
    pub const CONTEXT_SCOPE_INFO: usize = 2;
    pub const CONTEXT_PREVIOUS: usize = 3;
    pub const CONTEXT_FIRST_VARIABLE: usize = 4;
    /// In the context of the element functions of `Promise.all` and `Promise.allSettled`.
    pub const CONTEXT_CAPABILITY: usize = 5;
    pub const CELL_VALUE: usize = 1;
}

/// `Internals::kMapInstanceTypeOffset`, in bytes.
const INSTANCE_TYPE_OFFSET: usize = 12;
/// V8's built-in closures have small contexts. A larger one is the native context.
const BUILTIN_CONTEXT_SLOTS_MAX: usize = 32;
/// Bounds the recursion of [`Search::interest`].
const INTEREST_VISITS_MAX: usize = 200;

unsafe extern "C" {
    /// `v8::internal::Builtins::name`
    #[link_name = "_ZN2v88internal8Builtins4nameENS0_7BuiltinE"]
    fn builtin_name(id: c_int) -> *const c_char;
}

/// `isPromiseWanted(promise, sampleClosure)`: false if the promise has consumers and every one of them, directly or
/// through `then`, is a `Promise.race` or `Promise.any` that has settled.
pub fn is_promise_wanted(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    result.set_bool(search(&arguments, Goal::AnyConsumer));
}

/// `isPromiseAwaited(promise, sampleClosure)`: whether a suspended async function that has not lost a race depends on
/// the promise. For a function, this examines the promises that it can settle.
pub fn is_promise_awaited(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    result.set_bool(search(&arguments, Goal::AsyncFunction));
}

/// `interestIn(promise, sampleClosure)`: returns an [`Interest`].
pub fn interest_in(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let mut search = new_search(&arguments, Goal::AsyncFunction);
    result.set_int32(search.interest(Tagged::of(arguments.get(0))) as i32);
}

fn search(arguments: &v8::FunctionCallbackArguments<'_>, goal: Goal) -> bool {
    let mut search = new_search(arguments, goal);
    let start = Tagged::of(arguments.get(0));
    if start.value().is_function() {
        search.push_captured(start, false);
    } else {
        search.stack.push((start, false));
    }
    search.run()
}

fn new_search(arguments: &v8::FunctionCallbackArguments<'_>, goal: Goal) -> Search {
    let sample = Tagged::of(arguments.get(1));
    // SAFETY: the prelude passes a closure over one variable that it assigns to.
    let (shared_map, variable) = unsafe {
        let context = sample.field(field::FUNCTION_CONTEXT);
        (
            sample.field(field::FUNCTION_SHARED).field(field::MAP),
            context.field(field::CONTEXT_FIRST_VARIABLE),
        )
    };
    Search {
        goal,
        shared_map,
        cell_map: variable.map().filter(|_| !variable.data().is_value()),
        stack: Vec::new(),
        visited: BTreeSet::new(),
        interest_visits: 0,
    }
}

/// A word of V8's heap: a small integer, or the address of a live object plus one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(transparent)]
pub(super) struct Tagged(usize);

impl Tagged {
    pub fn of(value: v8::Local<'_, v8::Value>) -> Self {
        // SAFETY: a handle points to the tagged word of its value.
        unsafe { (&raw const *value).cast::<Self>().read() }
    }

    /// A handle for V8's type checks, which only read the object's map.
    fn value(&self) -> &v8::Value {
        // SAFETY: a handle is a pointer to such a word.
        unsafe { &*(&raw const *self).cast() }
    }

    fn data(&self) -> &v8::Data {
        self.value()
    }

    fn integer(self) -> Option<i32> {
        (self.0 & 1 == 0).then_some((self.0 >> 32) as i32)
    }

    /// # Safety
    /// `self` is an object that has a tagged field at `index`.
    unsafe fn field(self, index: usize) -> Self {
        // SAFETY: guaranteed by the caller.
        unsafe { ((self.0 - 1) as *const Self).add(index).read() }
    }

    fn map(self) -> Option<Self> {
        // SAFETY: every object starts with its map.
        let read = || unsafe { self.field(field::MAP) };
        self.integer().is_none().then(read)
    }

    /// V8's `InstanceType`. Small integers have none.
    pub fn instance_type(self) -> Option<u16> {
        // SAFETY: every map has this field.
        let read = |map: Self| unsafe { ((map.0 - 1 + INSTANCE_TYPE_OFFSET) as *const u16).read() };
        self.map().map(read)
    }

    /// The context of the code that created a function.
    ///
    /// # Safety
    /// `self` is a function that has a script, unlike a bound function or a proxy.
    pub unsafe fn function_context(self) -> Self {
        // SAFETY: guaranteed by the caller.
        unsafe { self.field(field::FUNCTION_CONTEXT) }
    }

    fn is_pending_promise(self) -> bool {
        // SAFETY: the cast follows the type check.
        self.value().is_promise()
            && unsafe { &*(&raw const self).cast::<v8::Promise>() }.state()
                == v8::PromiseState::Pending
    }

    /// The newest reaction, if this is a pending promise that has one.
    fn first_reaction(self) -> Option<Self> {
        // SAFETY: in a pending promise, this field holds the reaction list, which ends with the integer 0.
        let read = || unsafe { self.field(field::PROMISE_REACTIONS) };
        let first = self.is_pending_promise().then(read);
        first.filter(|it| it.integer().is_none())
    }

    /// For each reaction of a pending promise, its two handlers and the promise that it derives.
    fn reactions(self) -> impl Iterator<Item = [Self; 3]> {
        let reactions = std::iter::successors(self.first_reaction(), |reaction| {
            // SAFETY: every reaction has this field.
            let next = unsafe { reaction.field(field::REACTION_NEXT) };
            next.integer().is_none().then_some(next)
        });
        reactions.map(|reaction| {
            // SAFETY: these are the fields of a reaction.
            let read = |index| unsafe { reaction.field(index) };
            let mut derived = read(field::REACTION_DERIVED);
            if !derived.data().is_value() {
                // SAFETY: the field holds a promise, `undefined` or a capability; only the last is no value.
                derived = unsafe { derived.field(field::CAPABILITY_PROMISE) };
            }
            [
                read(field::REACTION_ON_FULFILLED),
                read(field::REACTION_ON_REJECTED),
                derived,
            ]
        })
    }

    /// The context around this one. The outermost is the native context, which has V8's own data and no variables.
    pub fn outer_context(self) -> Option<Self> {
        // SAFETY: every context has this slot.
        let read = || unsafe { self.field(field::CONTEXT_PREVIOUS) };
        let outer = self.data().is_context().then(read);
        outer.filter(|outer| outer.data().is_context())
    }

    /// The elements of a `FixedArray`. Empty for any other object.
    fn elements(self) -> impl Iterator<Item = Self> {
        // SAFETY: the cast follows the type check.
        let read = || unsafe { &*(&raw const self).cast::<v8::FixedArray>() }.length();
        let length = if self.data().is_fixed_array() {
            read()
        } else {
            0
        };
        // SAFETY: the index is within the array.
        (0..length).map(move |index| unsafe { self.field(field::ARRAY_FIRST_ELEMENT + index) })
    }

    /// The variables of a context. Empty for any other object.
    pub fn variables(self) -> impl ExactSizeIterator<Item = Self> {
        // SAFETY: in a context, this field holds the number of slots.
        let read = || unsafe { self.field(field::CONTEXT_LENGTH) }.integer();
        let slots = self.data().is_context().then(read).flatten().unwrap_or(0);
        let indices = field::CONTEXT_FIRST_VARIABLE..field::CONTEXT_SCOPE_INFO + slots as usize;
        // SAFETY: the index is within the context's slots.
        indices.map(move |index| unsafe { self.field(index) })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    AnyConsumer,
    AsyncFunction,
}

/// Who still wants the value of a promise. Of several consumers, the greatest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Interest {
    /// Only callbacks get it.
    Unknown = 0,
    /// It leads to a promise that something else has settled, as in a lost race.
    Lost = 1,
    /// An async function waits for it.
    Waiting = 2,
}

/// The kind of handler that a reaction calls.
enum Handler {
    /// Resumes this async function or async generator.
    Await(Tagged),
    /// Settles this promise, which is `undefined` once it has been resolved. `Promise.race` and `Promise.any` subscribe
    /// with such a function, and so does a promise that is resolved with another.
    Resolver(Tagged),
    /// Contributes to this promise of `Promise.all`, `Promise.allSettled` or `Array.fromAsync`.
    Collector(Tagged),
    /// A JavaScript function with this context.
    Closure(Tagged),
    Other,
}

/// A depth-first search from a promise along its reactions.
struct Search {
    goal: Goal,
    /// The map of every `SharedFunctionInfo`.
    shared_map: Tagged,
    /// The map of the cells in which V8 keeps some captured variables.
    cell_map: Option<Tagged>,
    /// Promises to visit, and whether the path to each has passed an `await`.
    stack: Vec<(Tagged, bool)>,
    /// The promises and contexts already visited, each with its `await` flag.
    visited: BTreeSet<(Tagged, bool)>,
    interest_visits: usize,
}

impl Search {
    /// Whether a path reaches the goal. A path that ends at a settled race reaches nothing.
    fn run(mut self) -> bool {
        while let Some((promise, is_awaited)) = self.stack.pop() {
            if !self.visited.insert((promise, is_awaited)) {
                continue;
            }
            if promise.first_reaction().is_none() && (is_awaited || self.goal == Goal::AnyConsumer)
            {
                return true;
            }
            for [on_fulfilled, on_rejected, derived] in promise.reactions() {
                if self.follow(on_fulfilled, on_rejected, derived, is_awaited) {
                    return true;
                }
            }
        }
        false
    }

    /// Unlike [`Self::run`], this passes through an async function whose own result has lost a race.
    fn interest(&mut self, promise: Tagged) -> Interest {
        let mut greatest = Interest::Unknown;
        for [on_fulfilled, _, derived] in promise.reactions() {
            self.interest_visits += 1;
            if self.interest_visits > INTEREST_VISITS_MAX {
                return Interest::Waiting;
            }
            greatest = greatest.max(self.interest_of_reaction(on_fulfilled, derived));
        }
        greatest
    }

    fn interest_of_reaction(&mut self, handler: Tagged, derived: Tagged) -> Interest {
        match self.classify(handler) {
            Handler::Await(generator) => {
                self.push_outputs(generator);
                let outputs = std::mem::take(&mut self.stack).into_iter();
                let mut interest = outputs
                    .map(|(output, _)| self.interest(output))
                    .fold(Interest::Unknown, Interest::max);
                if interest == Interest::Unknown {
                    // SAFETY: every generator has this field.
                    let function = unsafe { generator.field(field::GENERATOR_FUNCTION) };
                    interest = self.interest_of_captured(function);
                }
                match interest {
                    Interest::Unknown => self.interest_of_registers(generator),
                    known => known,
                }
            }
            Handler::Collector(target) | Handler::Resolver(target) => {
                self.interest_of_target(target)
            }
            Handler::Closure(_) | Handler::Other => match self.interest(derived) {
                Interest::Unknown => self.interest_of_captured(handler),
                known => known,
            },
        }
    }

    /// An async function whose result nobody takes waits for the value itself, unless it holds a `resolve`. A limiter
    /// such as p-limit has already called that with the job's promise, and awaits the job only to start the next.
    fn interest_of_registers(&mut self, generator: Tagged) -> Interest {
        // SAFETY: every generator has this field, which holds a `FixedArray`.
        let registers = unsafe { generator.field(field::GENERATOR_REGISTERS) };
        let mut greatest = None;
        for register in registers.elements() {
            if let Handler::Resolver(target) = self.classify(register) {
                let interest = match target.is_pending_promise() {
                    true => self.interest(target),
                    false => Interest::Unknown,
                };
                greatest = greatest.max(Some(interest));
            }
        }
        greatest.unwrap_or(Interest::Waiting)
    }

    fn interest_of_target(&mut self, promise: Tagged) -> Interest {
        match promise.is_pending_promise() {
            true => self.interest(promise),
            false => Interest::Lost,
        }
    }

    /// Follows a handwritten race, as in `new Promise((resolve) => { call.then((it) => resolve(it)); ... })`. Only the
    /// function's own scope counts, and not that of a script or module, whose `resolve` has other purposes.
    fn interest_of_captured(&mut self, function: Tagged) -> Interest {
        let Handler::Closure(context) = self.classify(function) else {
            return Interest::Unknown;
        };
        let mut greatest = Interest::Unknown;
        if context
            .outer_context()
            .and_then(Tagged::outer_context)
            .is_some()
        {
            for variable in context.variables() {
                if let Some(target) = self.promise_of_resolver(variable) {
                    greatest = greatest.max(self.interest_of_target(target));
                }
            }
        }
        greatest
    }

    /// The promise that a variable of a context settles, if it holds a `resolve` or `reject`.
    fn promise_of_resolver(&self, mut variable: Tagged) -> Option<Tagged> {
        if self.cell_map.is_some() && variable.map() == self.cell_map {
            // SAFETY: the map check shows that `variable` is a cell.
            variable = unsafe { variable.field(field::CELL_VALUE) };
        }
        match self.classify(variable) {
            Handler::Resolver(promise) => Some(promise),
            _ => None,
        }
    }

    /// Queues the promises that depend on one reaction. Returns true if the reaction itself is the goal.
    fn follow(
        &mut self,
        on_fulfilled: Tagged,
        on_rejected: Tagged,
        derived: Tagged,
        is_awaited: bool,
    ) -> bool {
        let mut forwards = true;
        match self.classify(on_fulfilled) {
            Handler::Await(_) | Handler::Collector(_) if self.goal == Goal::AnyConsumer => {
                return true;
            }
            Handler::Await(generator) => self.push_outputs(generator),
            Handler::Collector(promise) => self.stack.push((promise, is_awaited)),
            Handler::Resolver(promise) => self.push_unresolved(promise, is_awaited),
            Handler::Closure(_) | Handler::Other => {
                forwards = false;
                if self.goal == Goal::AsyncFunction {
                    self.push_captured(on_fulfilled, is_awaited);
                    self.push_captured(on_rejected, is_awaited);
                }
            }
        }
        // V8's own subscriptions derive a throwaway promise, which does not count as a consumer.
        if !forwards || derived.first_reaction().is_some() {
            self.stack.push((derived, is_awaited));
        }
        false
    }

    fn push_unresolved(&mut self, promise: Tagged, is_awaited: bool) {
        if promise.is_pending_promise() {
            self.stack.push((promise, is_awaited));
        }
    }

    /// Queues the promise of an async function, or those of the `next()` calls of an async generator.
    fn push_outputs(&mut self, generator: Tagged) {
        // SAFETY: only async functions and async generators await, and both have this field.
        let mut output = unsafe { generator.field(field::GENERATOR_OUTPUT) };
        if output.value().is_promise() {
            return self.stack.push((output, true));
        }
        while !output.data().is_value() {
            // SAFETY: the queue of an async generator is a list of requests that ends with `undefined`.
            let [promise, next] = [field::REQUEST_PROMISE, field::REQUEST_NEXT]
                .map(|index| unsafe { output.field(index) });
            self.stack.push((promise, true));
            output = next;
        }
    }

    /// Queues the promises whose `resolve` or `reject` a handler has in scope, as in
    /// `new Promise((resolve) => sleep(10).then(() => resolve(1)))`.
    fn push_captured(&mut self, handler: Tagged, is_awaited: bool) {
        let mut context = match self.classify(handler) {
            Handler::Closure(context) => context,
            Handler::Resolver(promise) => return self.push_unresolved(promise, is_awaited),
            _ => return,
        };
        while self.visited.insert((context, is_awaited)) {
            let Some(outer) = context.outer_context() else {
                return;
            };
            for variable in context.variables() {
                if let Some(promise) = self.promise_of_resolver(variable) {
                    self.push_unresolved(promise, is_awaited);
                }
            }
            context = outer;
        }
    }

    fn classify(&self, handler: Tagged) -> Handler {
        let value = handler.value();
        if value.is_generator_object() {
            return Handler::Await(handler);
        }
        if !value.is_function() || value.is_proxy() {
            return Handler::Other;
        }
        // SAFETY: every function has this field: the receiver if it is bound, and otherwise its `SharedFunctionInfo`.
        let shared = unsafe { handler.field(field::FUNCTION_SHARED) };
        if shared.map() != Some(self.shared_map) {
            return Handler::Other;
        }
        // SAFETY: the map check shows that `handler` is an ordinary function.
        let (context, builtin) = unsafe {
            (
                handler.field(field::FUNCTION_CONTEXT),
                shared.field(field::SHARED_BUILTIN_ID).integer(),
            )
        };
        // The builtin id is -1 for a function that has bytecode.
        let Some(builtin) = builtin.filter(|id| *id >= 0) else {
            return Handler::Closure(context);
        };
        let mut variables = context.variables();
        if variables.len() > BUILTIN_CONTEXT_SLOTS_MAX {
            return Handler::Other;
        }
        // SAFETY: the id comes from V8, and builtin names are static strings.
        let name = unsafe { CStr::from_ptr(builtin_name(builtin)) }.to_bytes();
        let found = match name {
            b"PromiseCapabilityDefaultResolve" | b"PromiseCapabilityDefaultReject" => {
                variables.next().map(Handler::Resolver)
            }
            b"PromiseAllResolveElementClosure" | b"PromiseAllSettledResolveElementClosure" => {
                // SAFETY: in the context of these closures, this slot holds a capability.
                Some(Handler::Collector(unsafe {
                    let capability = context.field(field::CONTEXT_CAPABILITY);
                    capability.field(field::CAPABILITY_PROMISE)
                }))
            }
            _ if name.starts_with(b"ArrayFromAsync") => variables
                .find(|it| it.value().is_promise())
                .map(Handler::Collector),
            // The closures with which async functions and generators await.
            _ if name.starts_with(b"AsyncFunctionAwait") || name.starts_with(b"AsyncGenerator") => {
                variables
                    .next()
                    .filter(|it| it.value().is_generator_object())
                    .map(Handler::Await)
            }
            _ => None,
        };
        found.unwrap_or(Handler::Other)
    }
}
