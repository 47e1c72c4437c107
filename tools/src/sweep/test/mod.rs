//! The ordinary tests of a Cargo workspace. Each is a scenario of the built-in system `test`.
//!
//! | module | contents |
//! |---|---|
//! | `suite` | the tests of one executable, and their scenarios |
//! | `trial` | the runs of one test, and its verdict |

pub(crate) mod suite;
pub(crate) mod trial;
