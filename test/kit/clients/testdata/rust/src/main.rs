// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//! rskafka: clients MODE BOOTSTRAP TOPIC. See doc.go of the package. It has no groups.

use std::{env, error::Error, future::Future, ops::Range, sync::Arc, time::Duration};

use rskafka::client::partition::{Compression, OffsetAt, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;
use rustls::pki_types::{pem::PemObject, CertificateDer};
use tokio::time::sleep;

type Outcome = Result<String, Box<dyn Error>>;

/// Runs one call, and reports its result or its error; true: it succeeded.
async fn call(what: &str, f: impl Future<Output = Outcome>) -> bool {
    let (key, text, ok) = match f.await {
        Ok(result) => ("result", result, true),
        Err(e) => ("error", e.to_string(), false),
    };
    println!("{}", serde_json::json!({"call": what, key: text}));
    ok
}

async fn connect(bootstrap: &str) -> Result<Client, Box<dyn Error>> {
    let protocol = env::var("SECURITY_PROTOCOL").unwrap_or_default();
    let mut builder = ClientBuilder::new(vec![bootstrap.to_owned()]);
    if protocol.ends_with("SSL") {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(env::var("CA_FILE")?)?)?;
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        builder = builder.tls_config(Arc::new(config));
    }
    if protocol.starts_with("SASL") {
        let credentials = Credentials::new(env::var("SASL_USERNAME")?, env::var("SASL_PASSWORD")?);
        builder = builder.sasl_config(SaslConfig::ScramSha256(credentials));
    }
    Ok(builder.build().await?)
}

async fn produce(partition: &PartitionClient, numbers: Range<u64>) -> Outcome {
    let record = |i| Record {
        key: None,
        value: Some(format!("plain {i}").into_bytes()),
        headers: Default::default(),
        timestamp: chrono::Utc::now(),
    };
    Ok(partition.produce(numbers.map(record).collect(), Compression::NoCompression).await?.len().to_string())
}

async fn consume(partition: &PartitionClient) -> Outcome {
    let mut values = Vec::new();
    while values.len() < 300 {
        let (records, _) = partition.fetch_records(values.len() as i64, 1..1_000_000, 1000).await?;
        values.extend(records.into_iter().filter_map(|r| r.record.value));
    }
    let same = values.iter().enumerate().all(|(i, v)| *v == format!("plain {i}").into_bytes());
    Ok(same.to_string())
}

/// The mode "traffic", without a group: sends numbers to the partitions in turn, for ever.
async fn send(partitions: &[PartitionClient]) {
    for i in 0u64.. {
        call("produce", async {
            produce(&partitions[i as usize % partitions.len()], i..i + 1).await?;
            Ok(i.to_string())
        })
        .await;
        sleep(Duration::from_millis(50)).await;
    }
}

/// Prints the numbers of a partition, for ever.
async fn receive(partition: &PartitionClient) {
    let mut offset = 0;
    loop {
        match partition.fetch_records(offset, 1..1_000_000, 500).await {
            Ok((records, _)) => for r in records {
                offset = r.offset + 1;
                let value = String::from_utf8(r.record.value.unwrap_or_default()).unwrap_or_default();
                call("consume", async { Ok(value.trim_start_matches("plain ").to_owned()) }).await;
            },
            Err(e) => {
                call("consume", async { Err(e.into()) }).await;
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().collect();
    let (bootstrap, topic) = (&arguments[2], arguments[3].as_str());
    let client = connect(bootstrap).await?;
    if arguments[1] == "traffic" {
        let mut partitions = Vec::new();
        for i in 0..3 {
            partitions.push(client.partition_client(topic, i, UnknownTopicHandling::Retry).await?);
        }
        tokio::join!(send(&partitions), receive(&partitions[0]), receive(&partitions[1]), receive(&partitions[2]));
    }
    let controller = client.controller_client()?;
    let mut ok = call("create", async { Ok(format!("{:?}", controller.create_topic(topic, 1, 1, 180_000).await?)) }).await;
    let partition = client.partition_client(topic, 0, UnknownTopicHandling::Retry).await?;
    ok &= call("produce", produce(&partition, 0..300)).await;
    ok &= call("consume", consume(&partition)).await;
    if let Ok(tiered) = env::var("TIERED_TOPIC") {
        let partition = client.partition_client(tiered, 0, UnknownTopicHandling::Retry).await?;
        ok &= call("earliest", async { Ok(partition.get_offset(OffsetAt::Earliest).await?.to_string()) }).await;
        ok &= call("latest", async { Ok(partition.get_offset(OffsetAt::Latest).await?.to_string()) }).await;
    }
    ok &= call("delete", async { Ok(format!("{:?}", controller.delete_topic(topic, 180_000).await?)) }).await;
    std::process::exit(if ok { 0 } else { 1 })
}
