use cairn_client::{Client, Create, Event, Subscription, Transfer, Trust, keys};
use serde_json::json;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // The validators' URLs, and the genesis that you have from a member whom you trust.
    let client = Client::new(std::env::var("CAIRN_URL")?.split(','))?;
    let trust = Trust::read(&std::fs::read("genesis.json")?)?;
    let alice = keys::generate();
    let bob = keys::generate();

    // Create 1,000 points.
    let points = Create::new(json!({ "name": "Coffee points" })).to(alice.public(), 1000);
    let asset = client.create(&points, &alice)?.asset;

    // Follow what Bob gets from now on.
    let mut events = client.stream(Subscription::new().owner(&bob.public()).only_transactions())?;

    // Pay once, however often this call is repeated.
    let payment = Transfer::of(asset).to(bob.public(), 25).idempotency_key("invoice-17");
    client.transfer(&payment, &[&alice])?;

    // An event is the word of one validator. A receipt has the signatures of a quorum.
    if let Some(Event::Transaction(event)) = events.next().transpose()? {
        let receipt = client.verify(&event.id.ok_or("the event has no id")?, &trust)?;
        println!("block {} is signed by {:?}", receipt.proven.height, receipt.proven.signers);
    }
    println!("Bob has {} points", client.balance(&bob.public(), &asset)?);
    Ok(())
}
