"""What a recall costs."""

import pytest
from test_federation import URLS, patient

from cairn_client import Create, SigningKey, Transfer


@pytest.mark.parametrize("splits", [1, 7])
def test_a_recall_and_its_end_take_at_most_three_blocks(splits):
    mill, name = SigningKey.generate(), f"lots-{splits}"
    with patient(URLS) as client:
        client.declare_class({"name": name, "authority": {"keys": [mill.public], "may": ["freeze"]}}, mill)
        lot = client.create(Create({"lot": 1}, class_=name, to={mill.public: 100}), mill).asset
        for split in range(splits):
            parts = [Create({"split": split, "part": it}, class_=name) for it in range(15)]
            client.split(Transfer(lot, retire=1), parts, mill)

        recall = client.recall(lot, mill, reason="mould")
        end = client.end_recall(lot, mill, reason="tested")

    assert (len(recall.frozen), end.frozen) == (15 * splits, [])
    for sent in (recall.sent, end.sent):
        assert len(sent) == 15 * splits + 1
        assert len({it.height for it in sent}) <= 3
