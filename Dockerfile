# A node of Polaris: docker build --tag polaris .
FROM node:24-slim AS build
WORKDIR /polaris
COPY . .
RUN npm ci && npm pack
# To install the packed file would ignore the lock file.
WORKDIR /package
RUN tar --extract --file /polaris/polarisd-*.tgz --strip-components 1 && cp /polaris/package-lock.json . && npm ci --omit=dev

FROM node:24-slim
# tini ends what programs leave behind, and passes signals on.
RUN apt-get update && apt-get install --yes --no-install-recommends tini && rm -rf /var/lib/apt/lists/*
COPY --from=build /package /usr/local/lib/node_modules/polarisd
RUN ln --symbolic ../lib/node_modules/polarisd/dist/bin/polaris.js /usr/local/bin/polaris && chmod 755 /usr/local/bin/polaris
# The first run of a command stores its code cache; without a node, the second one ends with an error.
RUN polaris --version && (polaris job list || true)
RUN install --directory --owner node --mode 700 /data
USER node
ENV POLARIS_DATA_DIR=/data POLARIS_LISTEN=0.0.0.0:7070
VOLUME /data
EXPOSE 7070
ENTRYPOINT ["tini", "--", "polaris", "node"]
