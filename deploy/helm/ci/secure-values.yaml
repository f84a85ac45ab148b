# The documented installation, while it is being restored.
executor: {namespaces: [shop, billing], signingKeys: {billing: billing-keys}}
backup: {claim: belfry-backup, restore: newest}
archive: {claim: belfry-archive}
