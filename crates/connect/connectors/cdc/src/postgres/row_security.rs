//! Finds tables whose policies hide rows from the connector's queries, though not from its stream.
//!
//! `row_security = off` would also reject a policy that shows all rows, which is the only way for a
//! user who cannot get `BYPASSRLS`.

use super::capture::Obstacle;
use super::catalog::{self, CatalogTable};
use super::connection::Connection;
use super::error::PgError;

/// A condition on `pg_class c`. It is false with a policy `USING (true)` for the user, and no restrictive
/// one. Only a constant is printed, because `pg_get_expr` would wait for the table's lock otherwise.
pub(super) const HIDES_ROWS: &str = "CASE WHEN c.relrowsecurity THEN row_security_active(c.oid) \
    AND (SELECT bool_and(polpermissive) AND bool_or(CASE WHEN polqual::text LIKE '{CONST %' \
    THEN pg_get_expr(polqual, 0) = 'true' ELSE false END) FROM pg_policy WHERE polrelid = c.oid \
    AND polcmd IN ('r', '*') AND EXISTS (SELECT FROM unnest(polroles) r \
    WHERE CASE WHEN r = 0 THEN true ELSE pg_has_role(r, 'USAGE') END)) IS NOT TRUE ELSE false END";

/// Fails if a query of the table may lack rows. A policy cannot change while the table is locked.
pub(super) async fn check(
    connection: &mut Connection,
    table: &CatalogTable,
) -> Result<(), PgError> {
    let query = format!("SELECT {HIDES_ROWS} FROM pg_class c WHERE c.oid = $1::oid");
    let rows = connection.query(&query, &[&table.oid.to_string()]).await?;
    if rows.first().is_some_and(|row| catalog::is_true(row, 0)) {
        let name = table.name();
        return Err(PgError::Value(format!("{name} cannot be read: {}", Obstacle::RowSecurity)));
    }
    Ok(())
}
