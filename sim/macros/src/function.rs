//! `#[seedbed::test]`: the function moves into a `#[test]` of the same name, which runs it in a world for each seed.

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::parse::{ParseStream, Parser};
use syn::spanned::Spanned;
use syn::{Error, ItemFn, Result};

use crate::options::Options;

pub(crate) fn expand(options: TokenStream, item: TokenStream) -> Result<TokenStream> {
    let known = ["seeds", "timeout", "world", "crate"];
    let options = (|input: ParseStream<'_>| Options::parse(input, &known)).parse2(options)?;
    let function: ItemFn = syn::parse2(item)?;
    check(&function, &options)?;

    let ItemFn { attrs, vis, sig, block, .. } = &function;
    let name = &sig.ident;
    let seedbed = options.seedbed();
    let seeds = options.seeds();
    let has = |attribute| attrs.iter().any(|each| each.path().is_ident(attribute));
    let is_ignored = has("ignore");
    let should_panic = has("should_panic");
    let attributes = quote!(#seedbed::private::TestAttributes { is_ignored: #is_ignored, should_panic: #should_panic });
    let world = options.get("world").unwrap_or_else(|| quote!(#seedbed::Simulation::builder()));
    // With these spans, the compiler reports a wrong type where it is written.
    let verdict = |call| quote_spanned!(sig.output.span()=> #seedbed::private::TestResult::verdict(#call));
    let program = if let Some(argument) = sig.inputs.first() {
        let verdict = verdict(quote_spanned!(argument.span()=> #name(__sim)));
        quote_spanned!(argument.span()=> |__sim| #verdict)
    } else {
        let verdict = verdict(if sig.asyncness.is_some() { quote!(#name().await) } else { quote!(#name()) });
        let timeout = options.get("timeout").unwrap_or_else(|| quote!(#seedbed::private::TIMEOUT));
        quote!(|__sim| #seedbed::private::on_a_node(__sim, #timeout, ::std::boxed::Box::pin(async { #verdict })))
    };
    Ok(quote! {
        #[::core::prelude::v1::test]
        #(#attrs)*
        #vis fn #name() {
            #sig #block

            #seedbed::testing::Test::in_module(::core::module_path!(), ::core::stringify!(#name), #seeds)
                .function(#attributes, &|| #world, &#program);
        }
    })
}

fn check(ItemFn { attrs, sig, .. }: &ItemFn, options: &Options) -> Result<()> {
    if let Some(other) = attrs.iter().find(|each| each.path().segments.last().is_some_and(|last| last.ident == "test"))
    {
        return Err(Error::new_spanned(
            other,
            "`#[seedbed::test]` already makes the function a test; remove this attribute",
        ));
    }
    if !sig.generics.params.is_empty() {
        return Err(Error::new_spanned(&sig.generics, "a test cannot be generic"));
    }
    if sig.inputs.len() > usize::from(sig.asyncness.is_none()) {
        let expected =
            "expected `async fn NAME()`, which runs on a node, or `fn NAME(sim: &Sim)`, which drives the world";
        return Err(Error::new_spanned(&sig.inputs, expected));
    }
    match options.get("timeout") {
        Some(timeout) if sig.asyncness.is_none() => {
            Err(Error::new_spanned(timeout, "`timeout` applies only to an `async fn`; pass a timeout to `Sim::wait`"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_invalid_use_has_its_error() {
        for (options, item, expected) in [
            ("seed = 3", "fn f() {}", "unknown option `seed`; expected `NAME = VALUE` with one of these names: seeds,"),
            ("3", "fn f() {}", "expected `NAME = VALUE`"),
            ("seeds = 3, seeds = 4", "fn f() {}", "`seeds` is given twice"),
            ("timeout = LONG", "fn f(sim: &Sim) {}", "`timeout` applies only to an `async fn`"),
            ("", "async fn f(sim: &Sim) {}", "expected `async fn NAME()`"),
            ("", "fn f(sim: &Sim, seed: u64) {}", "expected `async fn NAME()`"),
            ("", "fn f<T>() {}", "a test cannot be generic"),
            ("", "#[tokio::test] async fn f() {}", "remove this attribute"),
            ("", "struct S;", "expected `fn`"),
        ] {
            let error = expand(options.parse().unwrap(), item.parse().unwrap()).unwrap_err().to_string();
            assert!(error.contains(expected), "{options} {item}: {error}");
        }
    }
}
