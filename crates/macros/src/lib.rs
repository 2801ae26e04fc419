//! Attributes that box the futures of async functions. `base::erased` exports them.
//!
//! `async-trait` and `async-recursion` do the same, but add bounds such as `'a: 'b`. Under such a bound, rustc does not
//! cache its proofs of `Send` and `Sync`, and each function takes seconds to check the types of all services again.

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::visit_mut::VisitMut;
use syn::{
    FnArg, ImplItem, ImplItemFn, ItemImpl, Lifetime, Receiver, ReturnType, TypeReference,
    parse_macro_input, parse_quote,
};

/// Makes an `async fn` return a boxed future. Use it on large functions that other crates await.
///
/// Name a lifetime only if the output borrows from it, because a named lifetime needs a bound. The body becomes an
/// `async move` block, so an argument that it does not use is dropped before the future runs.
#[proc_macro_attribute]
pub fn boxed(_arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut function = parse_macro_input!(item as ImplItemFn);
    box_future(&mut function);
    quote!(#function).into()
}

/// Replaces `#[tonic::async_trait]` on the implementation of a gRPC service.
///
/// The bodies move to inherent methods, so they cannot name an associated type as `Self::Name`.
#[proc_macro_attribute]
pub fn grpc_service(_arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut implementation = parse_macro_input!(item as ItemImpl);
    let mut handlers = Vec::new();
    for item in &mut implementation.items {
        let ImplItem::Fn(method) = item else {
            continue;
        };
        let Some(FnArg::Typed(request)) = method.sig.inputs.last() else {
            let error = syn::Error::new_spanned(&method.sig, "a gRPC method takes a request");
            return error.into_compile_error().into();
        };
        let name = &method.sig.ident;
        let handler_name = format_ident!("grpc_{name}");
        let mut handler = method.clone();
        handler.sig.ident = handler_name.clone();
        let request_type = &request.ty;
        let output = &method.sig.output;
        // The trait dictates a bound, so the future is boxed in a method that has none.
        let wrapper_name = format_ident!("grpc_{name}_boxed");
        let mut wrapper: ImplItemFn = parse_quote! {
            async fn #wrapper_name(&self, request: #request_type) #output {
                self.#handler_name(request).await
            }
        };
        box_future(&mut wrapper);
        let future = &wrapper.sig.output;
        *method = parse_quote! {
            fn #name<'service: 'future, 'future>(&'service self, request: #request_type) #future {
                self.#wrapper_name(request)
            }
        };
        handlers.extend([handler, wrapper]);
    }
    let service = &implementation.self_ty;
    quote!(#implementation impl #service { #(#handlers)* }).into()
}

fn box_future(function: &mut ImplItemFn) {
    let signature = &mut function.sig;
    signature.asyncness = None;
    for named in signature.generics.lifetimes_mut() {
        named.bounds.push(future_lifetime());
    }
    signature.generics.params.push(parse_quote!('future));
    for input in &mut signature.inputs {
        LifetimeNamer.visit_fn_arg_mut(input);
    }
    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };
    signature.output = parse_quote! {
        -> ::std::pin::Pin<Box<dyn Future<Output = #output> + Send + 'future>>
    };
    let body = &function.block;
    function.block = parse_quote!({ Box::pin(async move #body) });
}

fn future_lifetime() -> Lifetime {
    parse_quote!('future)
}

/// Gives the future's lifetime to the elided lifetimes of an argument.
struct LifetimeNamer;

impl VisitMut for LifetimeNamer {
    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        if let Some((_, lifetime)) = &mut receiver.reference {
            lifetime.get_or_insert_with(future_lifetime);
        }
        self.visit_type_mut(&mut receiver.ty);
    }

    // The lifetimes behind a reference outlive it, so they stay elided.
    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(future_lifetime);
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = future_lifetime();
        }
    }
}
