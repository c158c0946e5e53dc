//! The protocol of Redis, as far as a sink needs it.

use connector_io::{Stream, Trust};
use env::Env;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use crate::settings::Plan;

/// A longer line is no answer.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// A larger value cannot be an offset.
const VALUE_BYTES_MAX: usize = 1 << 20;

/// Why the server did not do something.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Trouble {
    /// It is away, busy, full, or takes no writes now.
    #[error("{0}")]
    Away(String),
    /// Only a person can help.
    #[error("{0}")]
    Hopeless(String),
}

/// Commands that are sent together.
#[derive(Default)]
pub(crate) struct Commands {
    bytes: Vec<u8>,
    count: usize,
}

impl Commands {
    pub(crate) fn add(&mut self, words: &[&[u8]]) {
        self.bytes.extend_from_slice(format!("*{}\r\n", words.len()).as_bytes());
        for word in words {
            self.bytes.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
            self.bytes.extend_from_slice(word);
            self.bytes.extend_from_slice(b"\r\n");
        }
        self.count += 1;
    }
}

/// An answer: one value, or several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    One(Option<Vec<u8>>),
    Several(Vec<Option<Vec<u8>>>),
}

pub(crate) struct Server {
    stream: BufReader<Stream>,
    plan: Plan,
}

impl Server {
    /// Connects to the first server that is there, logs in, and chooses the database.
    pub(crate) async fn connect(env: &Env, plan: &Plan) -> Result<Self, Trouble> {
        let mut failed = Trouble::Hopeless("redis.hosts names no server".to_owned());
        for (host, port) in &plan.hosts {
            match Self::connect_to(env, plan, host, *port).await {
                Ok(server) => return Ok(server),
                Err(trouble) => failed = trouble,
            }
        }
        Err(failed)
    }

    async fn connect_to(env: &Env, plan: &Plan, host: &str, port: u16) -> Result<Self, Trouble> {
        let away = |error: connector_io::Unreachable| Trouble::Away(error.to_string());
        let mut stream = connector_io::connect(env, host, port, plan.limit).await.map_err(away)?;
        if plan.is_secure {
            let get = |name: &str| match name {
                "ssl.truststore.location" => plan.authorities.clone(),
                _ => None,
            };
            let trust = Trust::settings(env.files(), get);
            let trust = trust.map_err(|error| Trouble::Hopeless(error.to_string()))?;
            stream = stream.secure(&trust, host, plan.limit).await.map_err(away)?;
        }
        let mut server = Server { stream: BufReader::new(stream), plan: plan.clone() };
        let mut hello = Commands::default();
        if let Some(password) = &plan.password {
            hello.add(&[b"AUTH", password.as_bytes()]);
        }
        hello.add(&[b"SELECT", plan.database.to_string().as_bytes()]);
        server.run(&hello).await?;
        Ok(server)
    }

    /// Sends commands, and returns the answer to each. After an error the connection is of no use.
    pub(crate) async fn run(&mut self, commands: &Commands) -> Result<Vec<Reply>, Trouble> {
        let limit = self.plan.limit;
        let late =
            |_| Trouble::Away(format!("Redis has not answered within {} ms", limit.as_millis()));
        tokio::time::timeout(limit, self.exchange(commands)).await.map_err(late)?
    }

    async fn exchange(&mut self, commands: &Commands) -> Result<Vec<Reply>, Trouble> {
        let broken =
            |error: std::io::Error| Trouble::Away(format!("the connection broke: {error}"));
        self.stream.write_all(&commands.bytes).await.map_err(broken)?;
        self.stream.flush().await.map_err(broken)?;
        let mut replies = Vec::with_capacity(commands.count);
        for _ in 0..commands.count {
            replies.push(self.reply().await?);
        }
        Ok(replies)
    }

    async fn reply(&mut self) -> Result<Reply, Trouble> {
        let line = self.line().await?;
        let Some(count) = line.strip_prefix('*') else {
            return self.value(&line).await.map(Reply::One);
        };
        // A transaction that was given up has -1.
        let count: i64 = count.parse().map_err(|_| strange(&line))?;
        let mut values = Vec::new();
        for _ in 0..count.max(0) {
            let line = self.line().await?;
            values.push(self.value(&line).await?);
        }
        Ok(Reply::Several(values))
    }

    async fn line(&mut self) -> Result<String, Trouble> {
        let mut line = Vec::new();
        let read = (&mut self.stream).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await;
        read.map_err(|error| Trouble::Away(format!("the connection broke: {error}")))?;
        let text = line.strip_suffix(b"\r\n").and_then(|line| std::str::from_utf8(line).ok());
        let ended = || Trouble::Away("the server has closed the connection".to_owned());
        text.map(str::to_owned).ok_or_else(ended)
    }

    /// Returns the value that begins with a line.
    async fn value(&mut self, line: &str) -> Result<Option<Vec<u8>>, Trouble> {
        match line.split_at_checked(1) {
            Some(("-", error)) => Err(refused(error)),
            Some(("+" | ":", value)) => Ok(Some(value.as_bytes().to_vec())),
            Some(("$", "-1")) => Ok(None),
            Some(("$", length)) => {
                let length =
                    length.parse::<usize>().ok().filter(|length| *length <= VALUE_BYTES_MAX);
                let mut value = vec![0; length.ok_or_else(|| strange(line))? + 2];
                let read = self.stream.read_exact(&mut value).await;
                read.map_err(|error| Trouble::Away(format!("the connection broke: {error}")))?;
                value.truncate(value.len() - 2);
                Ok(Some(value))
            }
            _ => Err(strange(line)),
        }
    }
}

fn strange(line: &str) -> Trouble {
    let line: String = line.chars().take(100).collect();
    Trouble::Hopeless(format!("what answers does not speak the protocol of Redis: {line:?}"))
}

fn refused(error: &str) -> Trouble {
    let text = format!("Redis says: {error}");
    match error.split(' ').next().unwrap_or_default() {
        "LOADING" | "OOM" | "READONLY" | "MASTERDOWN" | "MISCONF" | "BUSY" | "TRYAGAIN"
        | "NOREPLICAS" | "EXECABORT" | "CLUSTERDOWN" => Trouble::Away(text),
        "MOVED" | "ASK" => {
            Trouble::Hopeless(format!("{text}. Clusters of Redis are not supported"))
        }
        _ => Trouble::Hopeless(text),
    }
}
