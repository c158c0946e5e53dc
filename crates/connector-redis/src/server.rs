//! The protocol of Redis, as far as a sink needs it.

use connector_io::{Error as RemoteError, Stream, Trust};
use env::Env;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use crate::settings::Config;

/// A longer line is no answer.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// A larger value cannot be an offset.
const VALUE_BYTES_MAX: usize = 1 << 20;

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
pub(crate) enum Response {
    One(Option<Vec<u8>>),
    Several(Vec<Option<Vec<u8>>>),
}

pub(crate) struct Server {
    stream: BufReader<Stream>,
    config: Config,
}

impl Server {
    /// Connects to the first server that is there, logs in, and chooses the database.
    pub(crate) async fn connect(env: &Env, config: &Config) -> Result<Self, RemoteError> {
        let mut failed = RemoteError::Fatal("redis.hosts lists no hosts".to_owned());
        for (host, port) in &config.hosts {
            match Self::connect_to(env, config, host, *port).await {
                Ok(server) => return Ok(server),
                Err(error) => failed = error,
            }
        }
        Err(failed)
    }

    async fn connect_to(
        env: &Env,
        config: &Config,
        host: &str,
        port: u16,
    ) -> Result<Self, RemoteError> {
        let unavailable =
            |error: connector_io::Unreachable| RemoteError::Retriable(error.to_string());
        let mut stream =
            connector_io::connect(env, host, port, config.timeout).await.map_err(unavailable)?;
        if config.is_secure {
            let get = |name: &str| match name {
                "ssl.truststore.location" => config.truststore.clone(),
                _ => None,
            };
            let trust = Trust::settings(env.files(), get);
            let trust = trust.map_err(|error| RemoteError::Tls(error.to_string()))?;
            stream = stream.secure(&trust, host, config.timeout).await.map_err(unavailable)?;
        }
        let mut server = Server { stream: BufReader::new(stream), config: config.clone() };
        let mut hello = Commands::default();
        if let Some(password) = &config.password {
            hello.add(&[b"AUTH", password.as_bytes()]);
        }
        hello.add(&[b"SELECT", config.database.to_string().as_bytes()]);
        server.run(&hello).await?;
        Ok(server)
    }

    /// Sends commands, and returns the answer to each. After an error the connection is of no use.
    pub(crate) async fn run(&mut self, commands: &Commands) -> Result<Vec<Response>, RemoteError> {
        let timeout = self.config.timeout;
        let late = |_| {
            RemoteError::Retriable(format!(
                "Redis did not respond within {} ms",
                timeout.as_millis()
            ))
        };
        tokio::time::timeout(timeout, self.exchange(commands)).await.map_err(late)?
    }

    async fn exchange(&mut self, commands: &Commands) -> Result<Vec<Response>, RemoteError> {
        let broken =
            |error: std::io::Error| RemoteError::Retriable(format!("connection lost: {error}"));
        self.stream.write_all(&commands.bytes).await.map_err(broken)?;
        self.stream.flush().await.map_err(broken)?;
        let mut replies = Vec::with_capacity(commands.count);
        for _ in 0..commands.count {
            replies.push(self.reply().await?);
        }
        Ok(replies)
    }

    async fn reply(&mut self) -> Result<Response, RemoteError> {
        let line = self.line().await?;
        let Some(count) = line.strip_prefix('*') else {
            return self.value(&line).await.map(Response::One);
        };
        // A transaction that was given up has -1.
        let count: i64 = count.parse().map_err(|_| protocol_error(&line))?;
        let mut values = Vec::new();
        for _ in 0..count.max(0) {
            let line = self.line().await?;
            values.push(self.value(&line).await?);
        }
        Ok(Response::Several(values))
    }

    async fn line(&mut self) -> Result<String, RemoteError> {
        let mut line = Vec::new();
        let read = (&mut self.stream).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await;
        read.map_err(|error| RemoteError::Retriable(format!("connection lost: {error}")))?;
        let text = line.strip_suffix(b"\r\n").and_then(|line| std::str::from_utf8(line).ok());
        let ended = || RemoteError::Retriable("the server closed the connection".to_owned());
        text.map(str::to_owned).ok_or_else(ended)
    }

    /// Returns the value that begins with a line.
    async fn value(&mut self, line: &str) -> Result<Option<Vec<u8>>, RemoteError> {
        match line.split_at_checked(1) {
            Some(("-", error)) => Err(server_error(error)),
            Some(("+" | ":", value)) => Ok(Some(value.as_bytes().to_vec())),
            Some(("$", "-1")) => Ok(None),
            Some(("$", length)) => {
                let length =
                    length.parse::<usize>().ok().filter(|length| *length <= VALUE_BYTES_MAX);
                let mut value = vec![0; length.ok_or_else(|| protocol_error(line))? + 2];
                let read = self.stream.read_exact(&mut value).await;
                read.map_err(|error| RemoteError::Retriable(format!("connection lost: {error}")))?;
                value.truncate(value.len() - 2);
                Ok(Some(value))
            }
            _ => Err(protocol_error(line)),
        }
    }
}

fn protocol_error(line: &str) -> RemoteError {
    let line: String = line.chars().take(100).collect();
    RemoteError::Fatal(format!(
        "the server's response is not valid in the Redis protocol: {line:?}; check the host and \
         port"
    ))
}

fn server_error(error: &str) -> RemoteError {
    let text = format!("Redis error: {error}");
    match error.split(' ').next().unwrap_or_default() {
        "LOADING" | "OOM" | "READONLY" | "MASTERDOWN" | "MISCONF" | "BUSY" | "TRYAGAIN"
        | "NOREPLICAS" | "EXECABORT" | "CLUSTERDOWN" => RemoteError::Retriable(text),
        "MOVED" | "ASK" => RemoteError::Fatal(format!("{text}. Redis Cluster is not supported")),
        _ => RemoteError::Fatal(text),
    }
}
