import AloftMCP

/// The members of clients' files that the gateway ignores, because they restrict no server. Any
/// other member that it doesn't apply may be a restriction.
enum HarmlessMembers {
  private static let remarks: Set<String> = names(
    "$comment $schema // _comment comment description name note notes title version")
  /// For a client's lists and time-outs, and approvals, which only spare a user questions.
  private static let ofEntry: Set<String> = names(
    """
    alwaysAllow alwaysLoad autoApprove dev displayName gallery homepage icon id initTimeout source
    startupTimeout timeout transportType trust
    """)
  private static let ofClaudeDesktop: Set<String> = names(
    """
    autoUpdate coworkUserFilesPath darkMode globalShortcut isHardwareAccelerationDisabled
    isUsingBuiltInNodeForMcp locale preferences scale theme
    """)
  /// Its settings, and the state that it keeps beside a user's servers.
  private static let ofClaudeCode: Set<String> = names(
    """
    additionalModelCostsCache additionalModelOptionsCache alwaysThinkingEnabled anonymousId
    apiKeyHelper appleTerminalBackupPath appleTerminalSetupInProgress attribution autoCompactEnabled
    autoConnectIde autoInstallIdeExtension autoUpdaterStatus autoUpdates autoUpdatesChannel
    autoUpdatesProtectedForNative awsAuthRefresh awsCredentialExport bypassPermissionsModeAccepted
    cachedChangelog cachedChromeExtensionInstalled cachedDynamicConfigs
    cachedExtraUsageDisabledReason cachedFeatureFlags cachedGrowthBookFeatures
    cachedGrowthBookFeaturesAt cachedStatsigGates cachedUsageUtilization changelogLastFetched
    claudeAiMcpEverConnected claudeCodeFirstTokenDate claudeInChromeDefaultEnabled cleanupPeriodDays
    clientDataCache companyAnnouncements customApiKeyResponses diffTool editorMode effortLevel
    enableAllProjectMcpServers enabledMcpjsonServers enabledPlugins env extraKnownMarketplaces
    fallbackAvailableWarningThreshold feedbackSurveyState firstStartTime forceLoginMethod
    forceLoginOrgUUID githubRepoPaths groveConfigCache hasAcknowledgedCostThreshold
    hasAvailableSubscription hasCompletedClaudeInChromeOnboarding hasCompletedOnboarding
    hasIdeAutoConnectDialogBeenShown hasIdeOnboardingBeenShown hasOpusPlanDefault hasSeenStashHint
    hasSeenTasksHint hasUsedBackslashReturn hasVisitedPasses includeCoAuthoredBy installMethod
    isQualifiedForDataSharing language lastOnboardingVersion lastPlanModeUse lastReleaseNotesSeen
    machineID memoryUsageCount metricsStatusCache migrationVersion model modelAccessCache
    numStartups oauthAccount officialMarketplaceAutoInstallAttempted
    officialMarketplaceAutoInstalled optionAsMetaKeyInstalled opus45MigrationComplete
    opusProMigrationComplete otelHeadersHelper outputStyle passesEligibilityCache
    passesLastSeenRemaining passesUpsellSeenCount penguinModeOrgEnabled
    permissions.additionalDirectories permissions.allow permissions.disableBypassPermissionsMode
    preferredNotifChannel primaryApiKey projects promptQueueUseCount recommendedSubscription
    respectGitignore s1mAccessCache shiftEnterKeyBindingInstalled showExpandedTodos showSpinnerTree
    showTurnDuration skillUsage sonnet1m45MigrationComplete sonnet45MigrationComplete
    spinnerTipsEnabled statusLine subscriptionNoticeCount teammateMode terminalProgressBarEnabled
    thinkingMigrationComplete tipsHistory todoFeatureEnabled toolUsage userID verbose
    """)
  /// The top-level `sandbox` concerns only entries with `sandboxEnabled`, which are left out.
  private static let ofVSCode: Set<String> = names(
    """
    inputs.args inputs.command inputs.default inputs.description inputs.id inputs.options
    inputs.password inputs.type sandbox
    """)
  /// What stands before the first dot in the settings of VS Code, Cursor and common extensions.
  private static let editorSections: Set<String> = names(
    """
    C_Cpp accessibility breadcrumbs chat cmake css cursor debug diffEditor docker editor emmet
    eslint explorer extensions files git github gitlens go html http inlineChat java javascript json
    jupyter markdown notebook npm prettier python redhat remote ruff rust-analyzer scm search
    security settingsSync swift telemetry terminal testing typescript update window workbench yaml
    zenMode
    """)
  /// Settings that are harmless only with one of these values, as JSON.
  private static let harmlessValues: [String: [String]] = [
    "chat.mcp.access": [#""all""#], "chat.mcp.enabled": ["true"],
    "chat.tools.eligibleForAutoApproval": ["{}"],
    "permissions.defaultMode": [
      #""acceptEdits""#, #""auto""#, #""bypassPermissions""#, #""default""#,
    ],
  ]

  static func contains(inEntry name: String, _ value: JSONText) -> Bool {
    switch name {
    case "sandboxEnabled": value.boolean == false || value.kind == .null
    // VS Code's rules take effect only with `sandboxEnabled`.
    case "sandbox" where value.kind == .object:
      value.members.allSatisfy {
        $0.name == "filesystem" || $0.name == "network"
          || $0.name == "enabled" && $0.value.boolean == false
      }
    case "sandbox": value.boolean == false || value.kind == .null
    default: remarks.contains(name) || ofEntry.contains(name)
    }
  }

  /// - Parameter path: the names that lead to the member, joined by dots.
  static func contains(besideEntries path: String, _ value: JSONText) -> Bool {
    if let values = harmlessValues[path] { return values.contains(value.text) }
    if path == "hooks" { return value.kind == .object && !guardsServers(hooks: value) }
    let isOfEditor: Bool =
      path.contains(".") && editorSections.contains(String(path.prefix { $0 != "." }))
      || path.hasPrefix("[") && path.hasSuffix("]")
    return isOfEditor
      || [remarks, ofClaudeDesktop, ofClaudeCode, ofVSCode].contains { $0.contains(path) }
  }

  /// Whether a hook of Claude Code can block a server's tool. A matcher of plain names matches
  /// only those, and the names of servers' tools have underscores.
  private static func guardsServers(hooks: JSONText) -> Bool {
    hooks.members.filter { $0.name == "PreToolUse" || $0.name == "PermissionRequest" }
      .flatMap(\.value.elements).contains { hook in
        let matcher: String = hook["matcher"]?.string ?? ""
        return matcher.isEmpty || !matcher.allSatisfy { $0.isLetter || $0 == "|" }
      }
  }

  private static func names(_ text: String) -> Set<String> {
    Set(text.split(whereSeparator: \.isWhitespace).map(String.init))
  }
}
