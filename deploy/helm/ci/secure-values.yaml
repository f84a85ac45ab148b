# The documented installation, while it is being restored.
secure: true
executor: {namespaces: [shop, billing], signingKeys: {billing: billing-keys}}
backup: {claim: belfry-backup, restore: newest, restorePaused: true}
archive: {claim: belfry-archive}
