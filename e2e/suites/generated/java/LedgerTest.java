import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import ledger.ApiException;
import ledger.Configuration;
import ledger.api.*;
import ledger.model.Problem;
import ledger.model.Report;
import ledger.model.Reports;

/** Pays and reads with the client that is generated for API v2. */
final class LedgerTest {
    public static void main(String[] arguments) throws Exception {
        Configuration.getDefaultApiClient().setBasePath(System.getenv("LEDGER_URL")).setReadTimeout(120_000);
        Signer alice = new Signer();
        Signer bob = new Signer();
        var data = Map.of("name", "Java <ü>\037", "rate", 0.00005, "😀", 1, "～", 2);
        Report created = send(alice.create(data, null, List.of(alice.output(20), alice.output(980)))).getReport();
        Check.equal(created.getStatus(), "committed");
        String asset = created.getId();

        Report paid = send(pay(alice, bob, asset, "java-1")).getReport();
        try {
            send(pay(alice, bob, asset, "java-1"));
            throw new AssertionError("the payment was made twice");
        } catch (ApiException refusal) {
            Check.equal(Problem.fromJson(refusal.getResponseBody()).getCode(), Problem.CodeEnum.IDEMPOTENCY_KEY_USED);
        }
        String list = "[" + new String(pay(alice, bob, asset, "java-2"), UTF_8) + "]";
        Check.equal(send(list.getBytes(UTF_8)).getListReport().get(0).getStatus(), "committed");

        var accounts = new AccountsApi();
        var assets = new AssetsApi();
        var transactions = new TransactionsApi();
        String id = paid.getId();
        Check.equal(accounts.getBalances(bob.key()).execute().getItems().get(0).getOwn(), "50");
        Check.equal(transactions.getTransaction(id).execute().getTransaction().getOutputs().get(1).getAmount(), "975");
        Check.equal(assets.getAssetHistory(asset).execute().getItems().size(), 3);
        Check.equal(accounts.getAccountStatement(bob.key()).execute().getItems().size(), 2);
        Check.equal(((Map<?, ?>) assets.getAsset(asset).execute().getData()).get("name"), data.get("name"));
        var receipt = transactions.getReceipt(id).execute();
        Check.equal(new ReceiptsApi().verifyReceipt(receipt).execute().getProof().getTransactionId(), id);

        // The client refuses an answer that lacks a field of the document, or has another one.
        accounts.getHolders(asset).execute();
        accounts.getSupply(asset).execute();
        assets.findAssets().execute();
        assets.findStatements().execute();
        assets.getStanding(asset).execute();
        new BlocksApi().getBlock(paid.getHeight()).execute();
        new BlocksApi().getHeader(paid.getHeight()).execute();
        new BlocksApi().listBlocks().execute();
        new ClassesApi().getPolicy().execute();
        new ClassesApi().listClasses().execute();
        new FederationApi().listValidators().execute();
        new OutputsApi().findOutputs().execute();
        new RecordsApi().findRecords().execute();
        for (var step : transactions.findTransactions().execute().getItems()) {
            transactions.getTransaction(step.getId()).execute();
        }
    }

    private static Reports send(byte[] signed) throws ApiException {
        return new TransactionsApi().sendTransactions(signed).wait("committed").execute();
    }

    private static byte[] pay(Signer payer, Signer receiver, String asset, String text) throws Exception {
        List<Signer.Spent> spent = new ArrayList<>();
        long sum = 0;
        var unspent = new OutputsApi().findOutputs().publicKey(payer.key()).assetId(asset).spent(false);
        for (var output : unspent.execute().getItems()) {
            spent.add(new Signer.Spent(output.getTransactionId(), output.getOutputIndex()));
            sum += Long.parseLong(output.getAmount());
        }
        String chain = new FederationApi().getStatus().execute().getChainId();
        var metadata = Map.of("$cairn", Map.of("chain", chain, "idempotency", payer.idempotency(text)));
        return payer.transfer(asset, spent, metadata, List.of(receiver.output(25), payer.output(sum - 25)));
    }
}
