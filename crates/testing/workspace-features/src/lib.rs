//! No code: the manifest names the union of the features that the workspace uses of its
//! dependencies.
//!
//! Cargo chooses features by the packages on its command line. Every crate has this one as a
//! dev-dependency, and the binary as a default feature, so `cargo build`, `cargo test -p X` and
//! `cargo test --workspace` reuse what the others have built.
