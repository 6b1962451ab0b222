//! Scans of a range that lies in many regions.

use cairn_testing::{Scratch, tikv::Servers};
use cairn_tikv::{Client, Settings, Write};

use super::common::{DEADLINE, fetch, key, until};

const REGIONS: usize = 12;
const KEYS: usize = 4 * REGIONS;

/// The number of scans that the only store has served.
fn scans(servers: &Servers) -> usize {
    let name = "tikv_grpc_msg_duration_seconds_count{";
    let metrics = fetch(&servers.status_address("store-1"), "metrics");
    let lines = metrics.lines().filter(|it| it.starts_with(name) && it.contains("\"kv_scan\""));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<usize>().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_is_read_only_from_its_own_regions() {
    for (options, keyspace, prefix) in
        [(&[][..], None, &b""[..]), (&["--keyspaces"], Some("DEFAULT"), b"x\0\0\0")]
    {
        let scratch = Scratch::new("regions");
        let servers = Servers::with_one_store(&scratch.0, options);
        let keyspace = keyspace.map(str::to_owned);
        let key = |number| key("gold", number);
        let settings =
            Settings { keyspace, call_timeout: DEADLINE, ..Settings::new(servers.endpoints()) };
        let client = Client::open(settings).unwrap();
        servers.split((0..KEYS).step_by(KEYS / REGIONS).map(|it| [prefix, &key(it)].concat()));
        let mut rows: Vec<_> = (0..KEYS).map(|number| (key(number), vec![7])).collect();
        client.put_each(rows.clone()).await.unwrap();

        for (page, expected) in rows.chunks(3).enumerate() {
            assert_eq!(client.scan(key(3 * page)..key(KEYS), 3, false).await.unwrap(), expected);
        }
        // TiKV's threads publish their counts with a later request.
        let served = until("the scans are counted", async || {
            client.get(key(0)).await.unwrap();
            Some(scans(&servers)).filter(|count| *count >= KEYS / 3)
        });
        let served = served.await;
        assert!(served <= KEYS, "{served} requests for {} pages", KEYS / 3);

        // Most regions become empty.
        client
            .write(rows.drain(2..KEYS - 3).map(|(key, _)| Write::Delete(key)).collect())
            .await
            .unwrap();
        assert_eq!(client.scan(key(0)..key(KEYS), 4, false).await.unwrap(), rows[..4]);
        rows.reverse();
        assert_eq!(client.scan(key(0)..key(KEYS), 9, true).await.unwrap(), rows);
    }
}
