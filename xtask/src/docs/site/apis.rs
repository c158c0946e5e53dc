//! Adds the libraries' rustdoc and the OpenAPI files to the site, and links to them from their page.

use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use super::{files, write};
use crate::{Outcome, interop, workspace};

pub(super) const RUSTDOC: &str = "rustdoc";

const LIBRARIES: [&str; 2] = ["ottla-client", "ottla-streams"];

struct Api {
    title: &'static str,
    /// With `_url`, the key of its address in the output of `ottla dev`.
    name: &'static str,
    prefix: &'static str,
}

const APIS: &[Api] = &[
    Api { title: "Schema Registry", name: "schema_registry", prefix: "" },
    Api { title: "REST Proxy", name: "rest_proxy", prefix: "" },
    Api { title: "Kafka Connect", name: "connect", prefix: "" },
    Api { title: "Console", name: "console", prefix: "/api" },
    Api { title: "AMQP management", name: "amqp_management", prefix: "/api" },
];

pub(super) fn stage(source: &Path, with_rustdoc: bool) -> Outcome {
    let page = source.join("docs/reference/apis.md");
    let mut text = fs::read_to_string(&page)?;
    if with_rustdoc {
        rustdoc(&source.join(RUSTDOC))?;
        text.push_str("\n## Rustdoc\n\n");
        for library in LIBRARIES {
            let name = library.replace('-', "_");
            writeln!(text, "- [`{library}`](../../{RUSTDOC}/{name}/index.html)")?;
        }
    }
    openapi(&source.join("openapi"))?;
    text.push_str("\n## OpenAPI files\n\n");
    for Api { title, name, .. } in APIS {
        writeln!(text, "- [{title}](../../openapi/{name}.json)")?;
    }
    Ok(fs::write(page, text)?)
}

fn rustdoc(directory: &Path) -> Outcome {
    // Cargo keeps the pages of other crates and of removed items.
    workspace::output(workspace::cargo().args(["clean", "--doc"]))?;
    let packages = LIBRARIES.map(|library| format!("--package={library}"));
    if !workspace::cargo().args(["doc", "--no-deps"]).args(packages).status()?.success() {
        return Err("cargo doc failed".into());
    }
    let output = workspace::target().join("doc");
    for file in files(&output)? {
        write(&directory.join(&file), fs::read(output.join(&file))?)?;
    }
    Ok(())
}

fn openapi(directory: &Path) -> Outcome {
    let mut command = Command::new(interop::build(false)?);
    // `ottla dev` does not print this address, so it is given a free one.
    let management = format!("http://{}", TcpListener::bind("127.0.0.1:0")?.local_addr()?);
    command.args(["dev", "--override", &format!("amqp.management.listeners={management}")]);
    let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let outcome = download(&mut server, &management, directory);
    // `wait` closes the server's standard input, which stops it.
    server.wait()?;
    outcome
}

fn download(server: &mut Child, management_url: &str, directory: &Path) -> Outcome {
    let line = server.stdout.as_mut().and_then(|output| BufReader::new(output).lines().next());
    let mut urls: Value = serde_json::from_str(&line.ok_or("ottla dev did not start")??)?;
    urls["amqp_management_url"] = management_url.into();
    for Api { title, name, prefix } in APIS {
        let url = urls[format!("{name}_url")].as_str();
        let url = url.ok_or_else(|| format!("this build of ottla lacks {title}"))?;
        let mut curl = Command::new("curl");
        curl.args(["-fsS", "--noproxy", "*", "--max-time", "60", "--retry", "5"]);
        let text = workspace::output(curl.arg(format!("{url}{prefix}/openapi.json")))?;
        let document: Value = serde_json::from_str(&text)?;
        write(&directory.join(format!("{name}.json")), format!("{document:#}\n"))?;
    }
    Ok(())
}
