"""Transactions that collect signatures, without a validator."""

from cairn_client import SigningKey, Threshold
from cairn_client.transaction import OutputReference, Parsed, Prepared, Share, Unspent


def test_the_signature_of_a_payer_in_an_inner_threshold_stays():
    payer, partner, director = (SigningKey.generate() for _ in range(3))
    owners = Threshold(1, [Threshold(2, [payer.public, partner.public]), director.public])
    asset = "07" * 32
    spent = Unspent(output=OutputReference(asset, 0), amount=1, condition=owners)
    prepared = Prepared.transfer(asset, None, [spent], [Share(director.public, 1)])
    prepared = prepared.with_terms(idempotency={"payer": payer.public})

    assert prepared.sign(payer, director).missing() == {partner.public}
    signed = Parsed.read(prepared.sign(partner).signed())
    assert signed.signers() == {payer.public, partner.public}
