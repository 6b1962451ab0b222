use cairn_client::outbox::{Connection, Outbox, Write};
use tokio_postgres::{Error, types::Type};

struct Db(tokio::runtime::Handle, tokio_postgres::Client);

impl Connection for Db {
    type Error = Error;

    fn text(&mut self, statement: &str, values: &[&str]) -> Result<Option<String>, Error> {
        let values: Vec<_> = values.iter().map(|it| (it as _, Type::TEXT)).collect();
        let rows = self.0.block_on(self.1.query_typed(statement, &values))?;
        rows.first().map(|row| row.try_get(0)).transpose()
    }
}

// `Outbox::new(&client)`, and `Write::Transfer(&transfer, &key)` with an idempotency key.
fn order(outbox: &Outbox, db: &mut Db, payment: Write) -> Result<(), Box<dyn std::error::Error>> {
    outbox.commit_both(db, payment, |db, entry| {
        db.text("INSERT INTO orders VALUES ($1, 'committed')", &[&entry.key]).map(drop)
    })?;
    Ok(())
}
