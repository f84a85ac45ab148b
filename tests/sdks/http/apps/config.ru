require "rails"
require "action_controller/railtie"
require "active_job/railtie"
require "active_record/railtie"

module Work
  def self.find(schedule)
    case schedule
    when "pay" then method(:pay)
    when /\Aappointment-/ then method(:remind)
    end
  end

  def self.remind(data, _cancelled)
    File.write(ENV.fetch("REMINDERS"), "#{data["schedule"]} #{data["body"]}\n", mode: "a")
    true
  end

  def self.pay(data, cancelled)
    witness = "#{data["body"]}/witness"
    order = "#{data["body"]}/#{data["attempt"]}"
    File.write("#{data["body"]}/pid", Process.pid)
    File.write(witness, "began\n", mode: "a")
    until File.exist?("#{order}.pay")
      raise "no funds" if File.exist?("#{order}.fail")
      return false if !File.exist?("#{order}.block") && cancelled.call

      sleep 0.2
    end
    File.write(witness, "paid\n", mode: "a")
    true
  end
end

class Billing < Rails::Application
  config.root = Dir.pwd
  config.eager_load = false
  config.secret_key_base = "test"
  config.logger = Logger.new($stderr)
end
Billing.initialize!
require "jobs_controller"
Billing.routes.draw { post "/jobs(/status)" => "jobs#receive" }
run Billing
