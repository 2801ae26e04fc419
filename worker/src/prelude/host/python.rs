//! Host functions for the Python interpreter.

use worker_protocol::FatalKind;

use super::bytes::with_view_bytes_mut;
use super::crypto::random::fill_from_kernel;
use crate::isolate::report_computation_if_requested;
use crate::matrix_product::{Matrix, Product};
use crate::run_state::{State, exit_fatally};

const MESSAGE_BYTES_MAX: usize = 16 << 10;

/// `markPythonLoaded(glueRevision)`: records that the interpreter is ready.
pub fn mark_loaded(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let revision = arguments.get(0).uint32_value(scope).unwrap_or(0);
    let state = State::current();
    state.has_python.set(true);
    state.python_glue_revision.set(revision);
}

/// `abortPython(message)`: exits the process, so that the interpreter's state is never committed.
pub fn abort(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let mut message = arguments.get(0).to_rust_string_lossy(scope);
    message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
    exit_fatally(FatalKind::Interpreter, message);
}

/// `fillSeed(view)`: fills a view with random bytes that the run's code may never use, so no read is recorded.
pub fn fill_seed(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(view) = v8::Local::<v8::ArrayBufferView>::try_from(arguments.get(0)) else {
        return;
    };
    let length = view.byte_length();
    if length > 0 {
        // SAFETY: a view that is not empty is attached and in bounds, and no JavaScript runs during the call.
        fill_from_kernel(unsafe { core::slice::from_raw_parts_mut(view.data().cast(), length) });
    }
}

/// `multiplyMatrices(memory, itemBytes, rows, terms, columns, ...matrices)`: see the glue's `host.d.ts`.
pub fn multiply_matrices(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let is_computed = product_of(&arguments).is_some_and(|product| {
        let compute = |memory: &mut [u8]| product.compute(memory, &report_computation_if_requested);
        // SAFETY: only a timeout report runs JavaScript, and it never returns.
        unsafe { with_view_bytes_mut(arguments.get(0), compute) }
    });
    result.set_bool(is_computed);
}

fn product_of(arguments: &v8::FunctionCallbackArguments<'_>) -> Option<Product> {
    let unsigned = |index| {
        Some(
            v8::Local::<v8::Uint32>::try_from(arguments.get(index))
                .ok()?
                .value(),
        )
    };
    let signed = |index| {
        Some(
            v8::Local::<v8::Int32>::try_from(arguments.get(index))
                .ok()?
                .value(),
        )
    };
    let matrix = |index| {
        Some(Matrix {
            address: unsigned(index)?,
            row_stride_bytes: signed(index + 1)?,
            column_stride_bytes: signed(index + 2)?,
        })
    };
    Some(Product {
        is_f32: unsigned(1)? == 4,
        rows: unsigned(2)? as usize,
        terms: unsigned(3)? as usize,
        columns: unsigned(4)? as usize,
        left: matrix(5)?,
        right: matrix(8)?,
        output: matrix(11)?,
    })
}
