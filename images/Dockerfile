# Builds the images with Docker; their files come from build.py, as with `make images`.
#
#   docker build -f images/Dockerfile --target cairn -t cairn \
#     --build-arg REVISION=$(git rev-parse HEAD) --build-arg SECONDS=$(git log -1 --format=%ct) .
#
# For the operator's: --target cairn-operator. For a trial, --build-arg PROFILE=debug compiles in less time.
# Labels and settings are also in images.toml and image.py; test.py compares them.

FROM rust:1.95-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends python3 && rm -rf /var/lib/apt/lists/*
WORKDIR /cairn
COPY . .
ARG REVISION=unknown
ARG SECONDS=0
ARG PROFILE=dist
ARG REPOSITORY=cairndb/cairn
ENV REVISION=$REVISION SOURCE_DATE_EPOCH=$SECONDS
RUN images/build.py --profile "$PROFILE" --folder --out /images

FROM scratch AS cairn
ARG VERSION=0.5.0
ARG REPOSITORY=cairndb/cairn
ARG REVISION=unknown
ARG CREATED=1970-01-01T00:00:00Z
LABEL org.opencontainers.image.title="Cairn" \
      org.opencontainers.image.description="A validator or a gateway of a Cairn ledger" \
      org.opencontainers.image.source="https://github.com/$REPOSITORY" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.vendor="CairnDB" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION" \
      org.opencontainers.image.created="$CREATED"
COPY --from=build /images/cairn.files/ /
ENV PATH=/usr/local/bin
WORKDIR /
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/cairn"]

FROM scratch AS cairn-operator
ARG VERSION=0.5.0
ARG REPOSITORY=cairndb/cairn
ARG REVISION=unknown
ARG CREATED=1970-01-01T00:00:00Z
LABEL org.opencontainers.image.title="Cairn operator" \
      org.opencontainers.image.description="Runs Cairn ledgers on Kubernetes" \
      org.opencontainers.image.source="https://github.com/$REPOSITORY" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.vendor="CairnDB" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION" \
      org.opencontainers.image.created="$CREATED"
COPY --from=build /images/cairn-operator.files/ /
ENV PATH=/usr/local/bin
WORKDIR /
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/cairn-operator"]
