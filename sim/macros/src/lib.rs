//! The procedural macros of `seedbed`, which re-exports and documents them. They only declare tests: `seedbed::testing`
//! runs them.

mod directory;
mod function;
mod options;

use std::path::PathBuf;

use proc_macro::{Span, TokenStream};

#[allow(missing_docs, reason = "rustdoc would append it to the text in `seedbed`")]
#[proc_macro_attribute]
pub fn test(options: TokenStream, item: TokenStream) -> TokenStream {
    function::expand(options.into(), item.into()).unwrap_or_else(syn::Error::into_compile_error).into()
}

#[allow(missing_docs, reason = "rustdoc would append it to the text in `seedbed`")]
#[proc_macro]
pub fn scenario_tests(input: TokenStream) -> TokenStream {
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
    // An editor may not know the file.
    let source = Span::call_site().local_file().unwrap_or_else(|| package.join("Cargo.toml"));
    let items = directory::expand(input.into(), &source, &package).unwrap_or_else(syn::Error::into_compile_error);
    // The program itself builds without its scenarios.
    quote::quote!(#[cfg(test)] #items).into()
}
