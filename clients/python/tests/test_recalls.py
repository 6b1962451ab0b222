"""What a recall costs."""

import pytest
from test_federation import URLS, patient

from cairn_client import Create, SigningKey, Transfer, transport


@pytest.mark.parametrize("splits", [1, 7])
def test_a_recall_and_its_end_take_at_most_three_blocks(monkeypatch, splits):
    mill, paths, honest = SigningKey.generate(), [], transport._response
    name = f"c{mill.public.lower()}"

    def response(request, answer, body):
        # A busy machine causes repetitions, and waits for the search index.
        if answer.status_code != 503 and "status" not in request.path and "descendants" not in request.path:
            paths.append(request.path)
        return honest(request, answer, body)

    with patient(URLS) as client:
        client.declare_class({"name": name, "authority": {"keys": [mill.public], "may": ["freeze"]}}, mill)
        lot = client.create(Create({"lot": 1}, class_=name, to={mill.public: 100}), mill).asset
        for split in range(splits):
            parts = [Create({"split": split, "part": it}, class_=name) for it in range(15)]
            client.split(Transfer(lot, retire=1), parts, mill)

        monkeypatch.setattr(transport, "_response", response)
        recall = client.recall(lot, mill, reason="mould")
        of_recall = len(paths)
        end = client.end_recall(lot, mill, reason="tested")

    # A part takes one read of its last freeze, and at the end also one of that freeze's reason.
    assert of_recall <= 15 * splits + 12
    assert len(paths) - of_recall <= 2 * 15 * splits + 12
    assert (len(recall.frozen), end.frozen) == (15 * splits, [])
    for sent in (recall.sent, end.sent):
        assert len(sent) == 15 * splits + 1
        assert len({it.height for it in sent}) <= 3
