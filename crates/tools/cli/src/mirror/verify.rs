//! `ottla mirror verify`.

use kafka_tools::error::Error;
use mirror::{Links, Verdict, Verifier};

use super::{From, failed};
use crate::Context;
use crate::show::{Cell, Tint, counted, table};

const PROGRESS_INTERVAL: std::time::Duration = std::time::Duration::from_secs(2);

pub(super) async fn run(
    context: &mut Context<'_>,
    links: &Links,
    name: &str,
    topics: &[String],
    from: &From,
) -> Result<(), Error> {
    let link = links.report(name).map_err(failed)?;
    if link.has_credentials && from.from_config.is_none() {
        let text = "only the brokers can read the link's credentials: give --from-config FILE";
        return Err(Error::Refused(text.to_owned()));
    }
    let source = from.source(context, Some(&link.source))?.client(&context.env).map_err(failed)?;
    let mut verifier = Verifier::new(links, name, &source, topics).await.map_err(failed)?;
    let (mut all, mut progress_at) = (Vec::new(), context.env.now() + PROGRESS_INTERVAL);
    while verifier.topics_left() > 0 {
        if context.env.now() >= progress_at {
            progress_at = context.env.now() + PROGRESS_INTERVAL;
            context
                .terminal
                .print_error(format!("{} left", counted(verifier.topics_left() as u64, "topic")));
        }
        all.extend(verifier.next_topic().await.map_err(failed)?);
    }
    if all.is_empty() {
        return Err(Error::Refused(format!("link {name} selects no topic of the source")));
    }
    let rows = all.iter().map(|it| {
        let (result, tint) = match it.verdict {
            Verdict::Equal => ("equal".to_owned(), Tint::Good),
            Verdict::DiffersAt(offset) => (format!("differs at offset {offset}"), Tint::Bad),
            Verdict::KeysDiffer(count) => {
                (format!("differs in {}", counted(count as u64, "key")), Tint::Bad)
            }
            Verdict::LacksOldRecords(count) => {
                (format!("lacks {}", counted(count, "old record")), Tint::Bad)
            }
            Verdict::NoSource => ("deleted or re-created in the source".to_owned(), Tint::Bad),
            Verdict::NoMirror => ("not mirrored".to_owned(), Tint::Bad),
        };
        let numbers =
            [it.partition.into(), it.range.0, it.range.1, it.records as i64].map(Cell::Number);
        [Cell::from(&*it.topic)]
            .into_iter()
            .chain(numbers)
            .chain([Cell::Text(result).tinted(Some(tint)), Cell::Number(it.uncopied)])
            .collect()
    });
    let header = ["topic", "partition", "from", "to", "records", "result", "not copied"];
    table(context, &header, rows.collect())?;
    if all.iter().all(|it| it.verdict == Verdict::Equal) { Ok(()) } else { Err(Error::Ended(1)) }
}
