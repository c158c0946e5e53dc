//! The query parameters that filter, sort and page a list, and select its columns.

use std::cmp::Ordering;

use java_compat::Regex;
use serde_json::{Value as Json, json};
use sorting::SharedSort as _;
use web::Response;

use super::{Call, Failure, Result, ok};

const PAGE_SIZE: usize = 100;
const PAGE_SIZE_MAX: usize = 500;

/// The rows that a request asks for.
pub(super) struct Selection {
    pub(super) rows: Vec<Json>,
    /// The counts that come with a page.
    page: Option<Json>,
}

fn field<'a>(row: &'a Json, path: &str) -> &'a Json {
    path.split('.').fold(row, |json, name| &json[name])
}

fn compare(a: &Json, b: &Json) -> Ordering {
    let [a, b] = [a, b].map(|it| (it.as_f64(), it.as_str(), it.as_bool()));
    a.partial_cmp(&b).unwrap_or(Ordering::Equal)
}

fn filtered(call: &Call, mut rows: Vec<Json>) -> Result<Vec<Json>> {
    let wanted = call.query.get("name").unwrap_or_default();
    if !call.flag("use_regex") {
        let wanted = wanted.to_lowercase();
        rows.retain(|it| it["name"].as_str().unwrap_or("").to_lowercase().contains(&wanted));
        return Ok(rows);
    }
    let (regex, mut kept) =
        (Regex::case_insensitive(wanted).map_err(Failure::invalid)?, Vec::new());
    for row in rows {
        if regex.find(row["name"].as_str().unwrap_or("")).map_err(Failure::invalid)? {
            kept.push(row);
        }
    }
    Ok(kept)
}

impl Selection {
    pub(super) fn new(call: &Call, mut rows: Vec<Json>) -> Result<Self> {
        for key in ["name", "vhost"].into_iter().chain(call.query.get("sort")) {
            rows.shared_sort_by(|a, b| compare(field(a, key), field(b, key)));
        }
        if call.flag("sort_reverse") {
            rows.reverse();
        }
        let total = rows.len();
        let rows = filtered(call, rows)?;
        let Some(page) = call.query_number::<usize>("page")? else {
            return Ok(Self { rows, page: None });
        };
        let size = call.query_number("page_size")?.unwrap_or(PAGE_SIZE);
        if page == 0 || !(1..=PAGE_SIZE_MAX).contains(&size) {
            let reason =
                format!("page must be at least 1, and page_size from 1 to {PAGE_SIZE_MAX}");
            return Err(Failure::invalid(reason));
        }
        let (count, pages) = (rows.len(), rows.len().div_ceil(size));
        if page > pages.max(1) {
            let reason = format!("Page out of range, page: {page} page size: {size}, len: {count}");
            return Err(Failure::new(400, "page_out_of_range", reason));
        }
        let rows: Vec<Json> = rows.into_iter().skip((page - 1) * size).take(size).collect();
        let page = json!({
            "page": page, "page_size": size, "page_count": pages,
            "total_count": total, "filtered_count": count, "item_count": rows.len(),
        });
        Ok(Self { rows, page: Some(page) })
    }

    pub(super) fn respond(self, call: &Call) -> Result<Response> {
        let items = self.rows.into_iter().map(|row| columns(call, row)).collect();
        let Some(mut page) = self.page else { return ok(&items) };
        page["items"] = items;
        ok(&page)
    }
}

fn columns(call: &Call, mut row: Json) -> Json {
    if let Some(paths) = call.query.get("columns").filter(|it| !it.is_empty()) {
        keep(&mut row, &Vec::from_iter(paths.split(',')));
    }
    row
}

fn keep(json: &mut Json, paths: &[&str]) {
    let Json::Object(fields) = json else { return };
    fields.retain(|name, value| {
        if paths.contains(&name.as_str()) {
            return true;
        }
        let below = paths.iter().filter_map(|it| it.strip_prefix(name.as_str())?.strip_prefix('.'));
        let below: Vec<&str> = below.collect();
        // RabbitMQ does not select within a client's table.
        if name != "arguments" {
            keep(value, &below);
        }
        !below.is_empty()
    });
}

pub(super) fn list(call: &Call, rows: Vec<Json>) -> Result<Response> {
    Selection::new(call, rows)?.respond(call)
}

pub(super) fn one(call: &Call, row: Option<Json>) -> Result<Response> {
    ok(&columns(call, row.ok_or_else(Failure::missing)?))
}

/// The list of something that this server does not have.
pub(super) async fn nothing(call: Call) -> Result<Response> {
    list(&call, Vec::new())
}
