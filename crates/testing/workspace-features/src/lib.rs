//! No code: the manifest names the union of the features that the workspace uses of its
//! dependencies.
//!
//! Cargo chooses features by the packages on its command line. Every crate has this one as a
//! dev-dependency, so `cargo test -p X` reuses what `cargo test --workspace` has built.
