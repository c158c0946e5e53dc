//! Authorization, quotas and delegation tokens. Re-exports `authentication`, which clients share.
//!
//! Rules only: everything they depend on (the ACLs of an image, the time, random numbers) is an
//! argument.

mod authorizer;
mod delegation;
mod groups;
mod prefix_tree;
mod principal;
pub mod quota;
mod resource;
mod role;
mod rules;
mod service_resource;

pub use authentication::*;
pub use authorizer::{Asked, Authorizer, Decision};
pub use delegation::TokenSecrets;
pub use groups::Groups;
pub use metadata::Acl;
pub use principal::{InvalidPrincipal, Principal};
pub use resource::{Operation, Resource};
pub use role::{ROLES, Role, RoleAssignment, RoleBinding, RoleError, RoleMember, Scope};
pub use rules::AclRules;
pub use service_resource::ServiceResource;
