//! The headers and topics that tell which records belong to one commit of a table, a view or a
//! captured database. SQL and Kafka Connect both write and read them.

/// On each record that a statement writes to a table: the commit's time in milliseconds, a random
/// number, and `hash:records` for each topic, all hexadecimal and with spaces between them.
pub const COMMIT_HEADER: &str = "ottla.commit";
/// On each record of a view with epochs: its epoch, as a decimal number.
pub const EPOCH_HEADER: &str = "ottla.epoch";
/// Marks a record whose epoch has a later transaction.
pub const CONTINUED_HEADER: &str = "ottla.epoch.continued";

/// On each change event of a CDC source that leaves `provide.transaction.metadata` out: the event's
/// number in its transaction, a space, and the transaction's ID.
pub const TRANSACTION_HEADER: &str = "__ottla.transaction";
/// Such a source writes its BEGIN and END records to the topic that has this before its
/// `topic.prefix`. So a pattern for the topics of its tables does not match it.
pub const TRANSACTIONS_PREFIX: &str = "ottla-transactions.";
