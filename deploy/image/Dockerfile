# One static binary, certificate authorities and a folder for data. deploy/image/build.sh provides them and calls this.
FROM scratch
COPY belfry /belfry
# For https: channels, pings, traces and identity providers.
COPY etc /etc
# Volumes that docker makes take their owner from it.
COPY --chown=65532:65532 data /var/lib/belfry
WORKDIR /var/lib/belfry
USER 65532:65532
EXPOSE 7400 7401 7402
ENTRYPOINT ["/belfry"]
ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="belfry" \
      org.opencontainers.image.description="Distributed cron for jobs that must not run twice and must not be forgotten" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
